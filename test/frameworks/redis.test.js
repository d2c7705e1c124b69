// node-redis in both protocols, and the object mapper redis-om.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createClient } from 'redis';
import { EntityId, Repository, Schema } from 'redis-om';

const floats = (...list) => Buffer.from(new Float32Array(list).buffer);
const ids = (reply) => reply.documents.map((d) => d.id);

async function connect(t, RESP) {
  const client = await createClient({ url: process.env.REDIS_URL, RESP }).connect();
  t.after(() => client.close());
  await client.flushAll();
  return client;
}

for (const RESP of [2, 3]) {
  test(`node-redis, RESP${RESP}`, async (t) => {
    const client = await connect(t, RESP);
    const { ft } = client;
    await ft.create('books', {
      title: { type: 'TEXT', SORTABLE: true },
      genre: { type: 'TAG', INDEXMISSING: true },
      v: { type: 'VECTOR', ALGORITHM: 'HNSW', TYPE: 'FLOAT32', DIM: 2, DISTANCE_METRIC: 'L2', M: 8 },
    }, { ON: 'HASH', PREFIX: 'book:' });
    await assert.rejects(ft.create('books', { a: 'TEXT' }), /Index already exists/);
    await client.hSet('book:1', { title: 'Emma', genre: 'novel', year: 1815, v: floats(0, 1) });
    await client.hSet('book:2', { title: 'Running Dune', genre: 'novel,space', year: 1965, v: floats(3, 1) });
    await ft.alter('books', { year: 'NUMERIC' });
    await ft.aliasAdd('a', 'books');
    await ft.aliasUpdate('a', 'books');

    const found = await ft.search('a', 'runs @year:[1900 +inf]', { RETURN: ['title', 'year'] });
    assert.deepEqual([found.total, { ...found.documents[0].value }], [1, { title: 'Running Dune', year: '1965' }]);
    assert.deepEqual((await ft.searchNoContent('books', '*', { SORTBY: { BY: 'year', DIRECTION: 'DESC' } })).documents, ['book:2', 'book:1']);
    const near = await ft.search('books', '*=>[KNN 1 @v $v AS d]', { PARAMS: { v: floats(1, 1) }, RETURN: ['d'] });
    assert.deepEqual([ids(near), near.documents[0].value.d], [['book:1'], '1']);
    assert.ok((await ft.search('books', 'emma', { WITHSCORES: true })).documents[0].score > 0);
    const [inMulti] = await client.multi().ft.search('books', '@genre:{space}').exec();
    assert.deepEqual(ids(inMulti), ['book:2']);

    const steps = { STEPS: [{ type: 'GROUPBY', REDUCE: { type: 'AVG', property: '@year', AS: 'year' } }] };
    assert.equal((await ft.aggregate('books', '*', steps)).results[0].year, '1890');
    const page = await ft.aggregateWithCursor('books', '*', { LOAD: '@title' });
    assert.deepEqual([page.results.length, page.cursor], [2, 0]);

    const info = await ft.info('a');
    assert.deepEqual([info.index_name, info.num_docs, info.attributes.length, info.attributes[0].flags], ['books', 2, 4, ['SORTABLE']]);
    assert.deepEqual([...await ft.tagVals('books', 'genre')], ['novel', 'space']);
    assert.deepEqual([...await ft._list()], ['books']);
    assert.equal((await ft.configGet('MAXSEARCHRESULTS')).MAXSEARCHRESULTS, '1000000');
    await ft.aliasDel('a');
    await ft.dropIndex('books', { DD: true });
    assert.equal(await client.dbSize(), 0);
    await assert.rejects(ft.info('books'), /Unknown index name/);
  });
}

for (const dataStructure of ['HASH', 'JSON']) {
  test(`redis-om, ${dataStructure}`, async (t) => {
    const fields = {
      artist: { type: 'string' }, title: { type: 'text', sortable: true }, year: { type: 'number', sortable: true },
      genres: { type: 'string[]' }, live: { type: 'boolean' }, at: { type: 'point' }, released: { type: 'date', sortable: true },
    };
    const albums = new Repository(new Schema('album', fields, { dataStructure }), await connect(t, 2));
    await albums.createIndex();
    await albums.createIndex();
    const released = new Date('2001-02-03');
    await albums.save('1', {
      artist: 'A & B-C', title: 'The Righteous Butterflies', year: 2001, genres: ['metal', 'hard rock'], live: true, released,
      at: { longitude: 13.4, latitude: 52.5 },
    });
    await albums.save('2', { artist: 'D', title: 'Butterfly Net', year: 1990, genres: ['pop'], live: false, released: new Date(0) });
    const finds = async (search, want) => assert.deepEqual((await search.return.all()).map((a) => a[EntityId]).sort(), want);
    const where = (field) => albums.search().where(field);

    await finds(albums.search(), ['1', '2']);
    await finds(where('artist').equals('A & B-C'), ['1']);
    await finds(where('artist').not.equals('D'), ['1']);
    await finds(where('title').matches('butterfly'), ['1', '2']);
    await finds(where('title').matchesExactly('butterfly net'), ['2']);
    await finds(where('title').matches('righteus', { fuzzyMatching: true }), ['1']);
    await finds(where('year').between(1980, 2000).or('live').true(), ['1', '2']);
    await finds(where('year').gt(1990).and('live').false(), []);
    await finds(where('year').not.lte(1990).and((s) => s.where('artist').eq('D').or('genres').contains('hard rock')), ['1']);
    await finds(where('genres').containsOneOf('pop', 'jazz'), ['2']);
    await finds(where('released').on(released), ['1']);
    await finds(where('released').before(released), ['2']);
    await finds(where('at').inRadius((c) => c.origin(13, 52.5).radius(50).kilometers), ['1']);
    await finds(albums.searchRaw('@year:[1990 1990]'), ['2']);
    assert.equal(await albums.search().return.count(), 2);
    assert.equal((await albums.search().return.min('year')).year, 1990);
    assert.equal(await albums.search().return.maxKey('released'), 'album:1');
    assert.deepEqual(await albums.search().sortAscending('title').return.pageOfIds(1, 5), ['1']);
    assert.deepEqual((await albums.search().sortDescending('year').return.first()).genres, ['metal', 'hard rock']);
    assert.deepEqual((await albums.fetch('1')).released, released);
    await albums.expire('1', 100);
    await albums.remove('2');
    await finds(albums.search(), ['1']);
    await albums.dropIndex();
    await albums.dropIndex();
  });
}
