// Every command of the modules of node-redis, in both protocols.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RESP_TYPES } from 'redis';
import { commandsOf, connect, floats, newest, plain, recording, same } from './common.js';

const ids = (reply) => reply.documents.map((d) => d.id);
const unknown = (name) => ({ message: new RegExp(`^ERR unknown command '${name}`) });
const unsupported = (name) => ({ message: new RegExp(`${name}.* is not supported`) });

async function checkJSON(client, json) {
  const doc = { name: 'Ann ü', n: 2, on: true, list: [1, 'b'], inner: { n: 0.5, none: null } };
  assert.equal(await json.set('a', '$', doc, { condition: 'XX' }), null);
  assert.equal(await json.set('a', '$', doc, { condition: 'NX' }), 'OK');
  await assert.rejects(json.set('a', '$', [1], { fpha: 'FP16' }), unsupported('FPHA'));
  same(await json.get('a'), doc);
  same(await json.get('a', { path: ['$..n', '$.on'] }), { '$..n': [2, 0.5], '$.on': [true] });
  assert.equal(await json.get('none'), null);
  assert.equal(await json.mSet([{ key: 'b', path: '$', value: { n: 7 } }, { key: 'a', path: '$.n', value: 3 }]), 'OK');
  same(await json.mGet(['a', 'none', 'b'], '$.n'), [[3], null, [7]]);
  assert.equal(await json.merge('b', '$', { n: null, m: [1] }), 'OK');
  same(await json.get('b'), { m: [1] });

  same([await json.type('a'), await json.type('a', { path: '$..n' })], ['object', ['integer', 'number']]);
  same(await json.numIncrBy('a', '$..n', 1), [4, 1.5]);
  same(await json.numMultBy('a', '$.*', 2), [null, 8, null, null, null]);
  same(await json.toggle('a', '$.on'), [0]);
  same(await json.strAppend('a', '!', { path: '$.name' }), [7]);
  same([await json.strLen('a', { path: '$.name' }), await json.strLen('a', { path: '.name' })], [[7], 7]);
  same([await json.objKeys('b'), await json.objKeys('a', { path: '$.inner' })], [['m'], [['n', 'none']]]);
  same([await json.objLen('a'), await json.objLen('a', { path: '$.n' })], [5, [null]]);

  same(await json.arrAppend('a', '$.list', { c: 1 }, 4), [4]);
  same(await json.arrInsert('a', '$.list', 1, 'x', 'b'), [6]);
  same([await json.arrIndex('a', '$.list', 'b'), await json.arrIndex('a', '$.list', 'b', { range: { start: 3, stop: 5 } })], [[2], [3]]);
  same([await json.arrPop('a', { path: '$.list', index: -2 }), await json.arrPop('a', { path: '.list' })], [[{ c: 1 }], 4]);
  same(await json.arrTrim('a', '$.list', 1, 2), [2]);
  same([await json.arrLen('a', { path: '$.list' }), await json.get('a', { path: '.list' })], [[2], ['x', 'b']]);

  assert.equal(await json.debugMemory('b'), '{"m":[1]}'.length);
  assert.equal(await json.clear('a', { path: '$.*' }), 3);
  assert.equal(await json.forget('a', { path: '$.name' }), 1);
  same(await client.multi().json.del('b').json.get('a').exec(), [1, { n: 0, on: false, list: [], inner: {} }]);
  same([await json.del('a'), await client.dbSize()], [1, 0]);
}

async function checkBloom(client, bf) {
  assert.equal(await bf.reserve('f', 0.001, 2, { EXPANSION: 3 }), 'OK');
  await assert.rejects(bf.reserve('f', 0.1, 1, { NONSCALING: true }), /item exists/);
  same([await bf.add('f', 'a'), await bf.add('f', 'a')], [true, false]);
  same(await bf.mAdd('f', ['a', 'b', 'c']), [false, true, true]);
  same([await bf.exists('f', 'c'), await bf.exists('f', 'd'), await bf.card('f')], [true, false, 3]);
  const { Size, ...info } = plain(await bf.info('f'));
  same(info, { Capacity: 8, 'Number of filters': 2, 'Number of items inserted': 3, 'Expansion rate': 3 });
  assert.ok(Size > 0);
  await assert.rejects(bf.insert('g', 'a', { NOCREATE: true }), /not found/);
  same(await bf.insert('g', ['a', 'a'], { CAPACITY: 5, ERROR: 0.01, NONSCALING: true }), [true, false]);
  assert.equal((await bf.info('g'))['Expansion rate'], null);

  assert.equal((await bf.scanDump('f', 0)).iterator, 1);
  const binary = client.withTypeMapping({ [RESP_TYPES.BLOB_STRING]: Buffer });
  for (let part = await binary.bf.scanDump('f', 0); part.iterator !== 0; part = await binary.bf.scanDump('f', part.iterator)) {
    assert.equal(await bf.loadChunk('copy', part.iterator, part.chunk), 'OK');
  }
  same(await bf.mExists('copy', ['a', 'b', 'c', 'd']), [true, true, true, false]);
}

async function checkVectorSets(v) {
  same([await v.vAdd('v', [3, 0], 'east', { QUANT: 'NOQUANT', SETATTR: { year: 1984 }, CAS: true, EF: 9, M: 8 })], [true]);
  same([await v.vAdd('v', [0, 1], 'north', { QUANT: 'NOQUANT', M: 8 }), await v.vAdd('v', [0, 2], 'north', { QUANT: 'NOQUANT', M: 8 })], [true, false]);
  await v.vAdd('reduced', [1, 2, 3], 'a', { REDUCE: 2, QUANT: 'Q8' });
  same([await v.vCard('v'), await v.vDim('reduced'), await v.vEmb('v', 'east'), await v.vEmb('v', 'none')], [2, 2, [3, 0], null]);
  const { quantization, l2Norm } = await v.vEmbRaw('v', 'east');
  same([quantization, l2Norm], ['f32', 3]);
  const info = await v.vInfo('v');
  same([info['quant-type'], info['vector-dim'], info.size, info['attributes-count']], ['f32', 2, 2, 1]);
  same([await v.vSetAttr('v', 'north', { year: 2001 }), await v.vGetAttr('v', 'north')], [true, { year: 2001 }]);
  same(await v.vSim('v', [1, 9], { COUNT: 2, EF: 9, TRUTH: true, NOTHREAD: true }), ['north', 'east']);
  same([await v.vSim('v', 'east', { FILTER: '.year > 2000', 'FILTER-EF': 9 }), await v.vSim('v', 'east', { EPSILON: 0.1 })], [['north'], ['east']]);
  same(await v.vSimWithScores('v', 'east'), { east: 1, north: 0.5 });
  same([await v.vLinks('v', 'east'), await v.vLinksWithScores('v', 'east')], [[['north']], [{ north: 0.5 }]]);
  same([await v.vRange('v', '(east', '+', 5), (await v.vRandMember('v', 5)).sort()], [['north'], ['east', 'north']]);
  same([await v.vRem('v', 'east'), await v.vRem('v', 'east'), await v.vRandMember('v')], [true, false, 'north']);
}

async function createBooks(client, ft) {
  await ft.create('books', {
    title: { type: 'TEXT', SORTABLE: true, WEIGHT: 2, WITHSUFFIXTRIE: true },
    genre: { type: 'TAG', INDEXMISSING: true, INDEXEMPTY: true, SEPARATOR: ',', CASESENSITIVE: true },
    at: 'GEO',
    v: { type: 'VECTOR', ALGORITHM: 'HNSW', TYPE: 'FLOAT32', DIM: 2, DISTANCE_METRIC: 'L2', M: 8, EF_RUNTIME: 5, RERANK: true },
  }, { ON: 'HASH', PREFIX: 'book:', LANGUAGE: 'English', SCORE: 1, SCORE_FIELD: 'rank', MAXTEXTFIELDS: true, STOPWORDS: ['of'] });
  await client.hSet('book:1', { title: 'Emma', genre: 'novel', year: 1815, at: '0,51', v: floats(0, 1) });
  await client.hSet('book:2', { title: 'Running of the Dune', genre: 'novel,space', year: 1965, rank: 0.5, v: floats(3, 1) });
  await client.hSet('book:3', { title: 'Dune Dune', year: 1970 });
  assert.equal(await ft.alter('books', { year: 'NUMERIC' }), 'OK');
}

async function checkDefinitions(ft) {
  await assert.rejects(ft.create('books', { a: 'TEXT' }), /Index already exists/);
  for (const [name, value] of Object.entries({
    LANGUAGE: 'Chinese', LANGUAGE_FIELD: 'l', TEMPORARY: 9, NOOFFSETS: true, NOFIELDS: true, NOFREQS: true, SKIPINITIALSCAN: true,
  })) await assert.rejects(ft.create('i', { a: 'TEXT' }, { [name]: value }), unsupported(name));
  await assert.rejects(ft.create('i', { a: 'GEOSHAPE' }), unsupported('GEOSHAPE'));
  await assert.rejects(ft.create('i', { a: { type: 'TEXT', PHONETIC: 'dm:en' } }), unsupported('PHONETIC'));
  const vector = { type: 'VECTOR', TYPE: 'FLOAT16', DIM: 4, DISTANCE_METRIC: 'IP' };
  await ft.create('other', {
    '$.a': { ...vector, ALGORITHM: 'FLAT', BLOCK_SIZE: 9, INITIAL_CAP: 9, AS: 'a' },
    '$.b': { ...vector, ALGORITHM: 'SVS-VAMANA', COMPRESSION: 'LeanVec4x8', REDUCE: 2, GRAPH_MAX_DEGREE: 9, EPSILON: 0.1, AS: 'b' },
  }, { ON: 'JSON', NOHL: true });
  same([...await ft._list()], ['books', 'other']);

  await ft.aliasAdd('a', 'other');
  await ft.aliasUpdate('a', 'books');
  same([[...await ft.aliasList('books')], [...await ft.aliasList('other')]], [['a'], []]);
  const info = await ft.info('a');
  same([info.index_name, info.num_docs, info.attributes.length, info.attributes[0].flags], ['books', 3, 5, ['SORTABLE', 'WITHSUFFIXTRIE']]);
  await ft.aliasDel('a');
  await assert.rejects(ft.info('a'), /Unknown index name/);
  same([...await ft.tagVals('books', 'genre')], ['novel', 'space']);
  assert.equal((await ft.configGet('MAXSEARCHRESULTS')).MAXSEARCHRESULTS, '1000000');
  await assert.rejects(ft.configSet('TIMEOUT', '1'), /FT.CONFIG supports only GET/);
  assert.equal(await ft.explain('books', '@year:[$y $y]', { PARAMS: { y: 1 } }), 'NUMERIC {1 <= @year <= 1}\n');
  same(await ft.explainCli('books', '-e*'), ['NOT {', '  e*', '}', '']);
}

async function checkSearch(client, ft) {
  const finds = async (query, options, want) => same(ids(await ft.search('books', query, options)), want.map((n) => `book:${n}`));
  const first = async (query, options) => (await ft.search('books', query, options)).documents[0];
  same(await first('runs @year:[1900 +inf]', { RETURN: ['title', 'year'] }), { id: 'book:2', value: { title: 'Running of the Dune', year: '1965' } });
  same((await ft.searchNoContent('books', '*', { SORTBY: { BY: 'year', DIRECTION: 'DESC' }, LIMIT: { from: 1, size: 1 } })).documents, ['book:2']);
  same(await first('*=>[KNN 1 @v $v AS d]', { PARAMS: { v: floats(1, 1) }, RETURN: ['d'] }), { id: 'book:1', value: { d: '1' } });
  await finds('runs', { VERBATIM: true }, []);
  await finds('of dune', { NOSTOPWORDS: true }, []);
  await finds('dune running', { SLOP: 1, TIMEOUT: 9, LANGUAGE: 'English' }, [2]);
  await finds('dune running', { SLOP: 1, INORDER: true }, []);
  await finds('dune', { INKEYS: ['book:2'], INFIELDS: 'title', DIALECT: 1 }, [2]);
  await finds('*', { FILTER: { field: 'year', min: 1966, max: Infinity } }, [3]);
  await finds('*', { GEOFILTER: { field: 'at', lon: 0, lat: 51.1, radius: 20, unit: 'km' } }, [1]);
  await finds('ismissing(@genre)', {}, [3]);
  for (const SCORER of ['BM25STD', 'BM25', 'BM25STD.TANH', 'TFIDF', 'TFIDF.DOCNORM', 'DISMAX', 'DOCSCORE']) {
    const { documents: [a, b] } = await ft.search('books', 'dune', { WITHSCORES: true, SCORER });
    assert.ok(a.id === 'book:3' && a.score > b.score && b.score > 0, SCORER);
  }
  assert.equal((await first('run', { HIGHLIGHT: true })).value.title, '<b>Running</b> of the Dune');
  const marked = { HIGHLIGHT: { FIELDS: 'title', TAGS: { open: '[', close: ']' } }, SUMMARIZE: { FIELDS: 'title', FRAGS: 1, LEN: 2, SEPARATOR: '…' } };
  assert.equal((await first('run', marked)).value.title, '[Running] of…');
  assert.equal((await first('dune', { WITHSORTKEYS: true, SORTBY: 'year' })).sortKey, '#1965');
  const hybrid = await ft.hybrid('books', {
    SEARCH: { query: 'emma' }, VSIM: { field: '@v', vector: '$v', method: { type: 'KNN', K: 2 } },
    COMBINE: { method: { type: 'RRF', CONSTANT: 1 }, YIELD_SCORE_AS: 'score' }, LOAD: '@year', PARAMS: { v: floats(0, 1) },
  });
  same([hybrid.totalResults, hybrid.results[0], hybrid.executionTime > 0], [2, { score: '1', year: '1815' }, true]);
  for (const [name, value] of Object.entries({ EXPLAINSCORE: true, WITHPAYLOADS: true, EXPANDER: 'e', PAYLOAD: 'p', SCORER: 'HAMMING' })) {
    await assert.rejects(ft.search('books', 'dune', { [name]: value }), unsupported(name));
  }
  const [inMulti] = await client.multi().ft.search('books', '@genre:{space}').exec();
  same(ids(inMulti), ['book:2']);
}

async function checkAggregate(client, ft) {
  const reduce = async (REDUCE) => (await ft.aggregate('books', '*', { STEPS: [{ type: 'GROUPBY', REDUCE: { property: '@year', AS: 'x', ...REDUCE } }] })).results[0].x;
  for (const [type, want] of Object.entries({
    COUNT: '3', COUNT_DISTINCT: '3', COUNT_DISTINCTISH: '3', SUM: '5750', MIN: '1815', MAX: '1970', AVG: '1916.66666667', STDDEV: '88.0814017448',
    QUANTILE: '1965', TOLIST: ['1815', '1965', '1970'], FIRST_VALUE: '1970',
  })) same(await reduce({ type, quantile: 0.5, BY: { property: '@year', direction: 'DESC' } }), want);
  await assert.rejects(reduce({ type: 'RANDOM_SAMPLE', sampleSize: 1 }), unsupported('RANDOM_SAMPLE'));
  await assert.rejects(reduce({ type: 'COLLECT', FIELDS: '*' }), unsupported('COLLECT'));
  const { results: [{ __score, ...row }] } = await ft.aggregate('books', '$w', {
    VERBATIM: true, ADDSCORES: true, LOAD: [{ identifier: '@title', AS: 't' }], PARAMS: { w: 'dune' }, TIMEOUT: 9,
    STEPS: [
      { type: 'APPLY', expression: 'timefmt((@year - 1970) * 86400, "%F")', AS: 'day' }, { type: 'FILTER', expression: '@__score > 0' },
      { type: 'SORTBY', BY: { BY: '@year', DIRECTION: 'DESC' }, MAX: 2 }, { type: 'LIMIT', from: 1, size: 1 },
    ],
  });
  assert.ok(Number(__score) > 0);
  same(row, { t: 'Running of the Dune', year: '1965', day: '1969-12-27' });

  const years = (page) => page.results.map((r) => r.year);
  const open = () => ft.aggregateWithCursor('books', '*', { LOAD: '@year', COUNT: 1, MAXIDLE: 60000 });
  const page = await open();
  await client.hSet('book:3', 'year', 1971); // the cursor keeps its revision
  await assert.rejects(ft.cursorRead('other', page.cursor), /Cursor not found/);
  const last = await ft.cursorRead('books', page.cursor, { COUNT: 5 });
  same([years(page), years(last), last.cursor], [['1815'], ['1965', '1970'], 0]);
  await assert.rejects(ft.cursorRead('books', page.cursor), /Cursor not found/);
  const { cursor } = await open();
  assert.equal(await ft.cursorDel('books', cursor), 'OK');
  await assert.rejects(ft.cursorDel('books', cursor), /Cursor does not exist/);
  const [whole] = await client.multi().ft.aggregateWithCursor('books', '*', { LOAD: '@year', COUNT: 1 }).exec();
  same([years(whole), whole.cursor], [['1815', '1965', '1971'], 0]);
}

async function checkMissingCommands(ft) {
  for (const [name, command, ...args] of [
    ['dictAdd', 'DICTADD', 'w'], ['dictDel', 'DICTDEL', 'w'], ['dictDump', 'DICTDUMP'], ['spellCheck', 'SPELLCHECK', 'w'],
    ['synDump', 'SYNDUMP'], ['synUpdate', 'SYNUPDATE', 'g', 'w'], ['profileSearch', 'PROFILE', '*'], ['profileAggregate', 'PROFILE', '*'],
    ['sugAdd', 'SUGADD', 'w', 1], ['sugDel', 'SUGDEL', 'w'], ['sugLen', 'SUGLEN'], ['sugGet', 'SUGGET', 'w'],
    ['sugGetWithPayloads', 'SUGGET', 'w'], ['sugGetWithScores', 'SUGGET', 'w'], ['sugGetWithScoresWithPayloads', 'SUGGET', 'w'],
  ]) await assert.rejects(ft[name]('books', ...args), unknown(`FT.${command}'`));
}

for (const [protocol, create] of Object.entries(newest)) {
  const testModule = (name, check) => test(`${name}, ${protocol}`, async (t) => {
    const client = await connect(t, create);
    const [module, uncalled] = recording(client[name]);
    await check(client, module);
    assert.deepEqual(uncalled(), []);
  });
  testModule('json', checkJSON);
  testModule('bf', checkBloom);
  test(`vector sets, ${protocol}`, async (t) => {
    const client = await connect(t, create);
    const [commands, uncalled] = recording(client, commandsOf(client).filter((name) => /^v[A-Z]/.test(name)));
    await checkVectorSets(commands);
    assert.deepEqual(uncalled(), []);
  });
  testModule('ft', async (client, ft) => {
    await createBooks(client, ft);
    await checkDefinitions(ft);
    await checkSearch(client, ft);
    await checkAggregate(client, ft);
    await checkMissingCommands(ft);
    await ft.dropIndex('other');
    await ft.dropIndex('books', { DD: true });
    same([await client.dbSize(), [...await ft._list()]], [0, []]);
  });

  // Time series and the other sketches are refused by name. Each method gets the first of some lists of arguments that it can encode.
  for (const [name, prefix] of Object.entries({ ts: 'TS.', cf: 'CF.', cms: 'CMS.', topK: 'TOPK.', tDigest: 'TDIGEST.' })) {
    testModule(name, async (client, module) => {
      const group = { label: 'l', REDUCE: 'SUM', AGGREGATION: { types: ['SUM'], timeBucket: 1 } };
      const candidates = [
        ['k', 1, 1, 1], ['k', ['a']], ['k', 'k', 'AVG', 1], [[{ key: 'k', timestamp: 1, value: 1 }]], ['k', { item: 'a', incrementBy: 1 }],
        [1, 2, 'a=b'], [1, 2, 'a=b', group], [1, 2, 'l', 'a=b'], [1, 2, 'l', 'a=b', group], ['k', 1, 'a'], ['a=b', 'l'], [['k'], 1, 2],
        ['k', 1, 2, group],
      ];
      for (const method of commandsOf(client[name])) {
        let error;
        for (const args of candidates) {
          error = await (async () => module[method](...args))().then(() => assert.fail(`${method} was accepted`), (e) => e);
          if (!(error instanceof TypeError)) break;
        }
        assert.match(`${error.message} in ${method}`, unknown(prefix).message);
      }
    });
  }
}
