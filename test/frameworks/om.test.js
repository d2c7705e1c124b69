// Every method of the object mapper redis-om.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AbstractSearch, Client, EntityId, Repository, Schema, Search } from 'redis-om';
import { clients, connect, mustCall, same, url } from './common.js';

mustCall({ Client: Client.prototype, Repository: Repository.prototype, AbstractSearch: AbstractSearch.prototype, Search: Search.prototype });

const fields = {
  artist: { type: 'string' }, title: { type: 'text', sortable: true, weight: 2 }, year: { type: 'number', sortable: true },
  genres: { type: 'string[]' }, live: { type: 'boolean' }, at: { type: 'point' }, released: { type: 'date', sortable: true },
  code: { type: 'string', caseSensitive: true, separator: ';' }, note: { type: 'text', stemming: false, normalized: false, sortable: true },
  hidden: { type: 'string', indexed: false },
};
const released = new Date('2001-02-03');
const first = {
  artist: 'A & B-C', title: 'The Righteous Butterflies', year: 2001, genres: ['metal', 'hard rock'], live: true, released,
  at: { longitude: 13.4, latitude: 52.5 }, code: 'X;y', note: 'Running', hidden: 'h',
};
const second = { artist: 'D', title: 'Butterfly Net', year: 1990, genres: ['pop'], live: false, released: new Date(0) };

async function checkConditions(albums) {
  const finds = async (search, want) => assert.deepEqual((await search.return.all()).map((a) => a[EntityId]).sort(), want, search.query);
  const where = (field) => albums.search().where(field);
  for (const [methods, field, args, want] of [
    ['eq equal equals equalTo', 'artist', ['A & B-C'], '1'], ['eq equal equals equalTo', 'year', [1990], '2'],
    ['eq equal equals equalTo', 'live', [false], '2'], ['eq equal equals equalTo on', 'released', [released], '1'],
    ['true', 'live', [], '1'], ['false', 'live', [], '2'], ['eq', 'code', ['X'], '1'], ['eq', 'code', ['x'], ''],
    ['match matches', 'title', ['butterfly'], '12'], ['match', 'title', ['right*'], '1'], ['match', 'note', ['run'], ''],
    ['match matches', 'title', ['rihteus', { fuzzyMatching: true, levenshteinDistance: 2 }], '1'],
    ['matchExact matchExactly matchesExactly', 'title', ['butterfly net'], '2'],
    ['gt greaterThan', 'year', [1990], '1'], ['gte greaterThanOrEqualTo', 'year', [1990], '12'],
    ['lt lessThan', 'year', [2001], '2'], ['lte lessThanOrEqualTo', 'year', [2001], '12'], ['between', 'year', [1980, 2000], '2'],
    ['lt before', 'released', [released], '2'], ['lte onOrBefore', 'released', [released], '12'], ['gt after', 'released', [released], ''],
    ['gte onOrAfter', 'released', [released], '1'], ['between', 'released', [new Date(1000), released], '1'],
    ['contain contains', 'genres', ['hard rock'], '1'], ['containOneOf containsOneOf', 'genres', ['pop', 'jazz'], '2'],
    ...['meters', 'km', 'feet', 'miles'].map((unit) => [
      'inCircle inRadius', 'at', [(c) => c.origin(13, 52.5).radius(50)[unit]], unit === 'km' || unit === 'miles' ? '1' : '']),
  ]) {
    for (const method of methods.split(' ')) {
      await finds(where(field)[method](...args), [...want]);
      await finds(where(field).not[method](...args), ['1', '2'].filter((id) => !want.includes(id)));
    }
  }
  await finds(albums.search(), ['1', '2']);
  await finds(where('title').does.exactly.match('net butterfly'), []);
  await finds(where('year').between(1980, 2000).or('live').true(), ['1', '2']);
  await finds(where('year').gt(1990).and('live').false(), []);
  await finds(where('year').not.lte(1990).and((s) => s.where('artist').eq('D').or('genres').contains('hard rock')), ['1']);
  await finds(albums.searchRaw('@year:[1990 1990]'), ['2']);
}

async function checkResults(albums) {
  const simplify = (v) => (Array.isArray(v) ? v.map(simplify) : v.year ?? v);
  for (const [method, args, want] of [
    ['min', ['year'], 1990], ['minId', ['year'], '2'], ['minKey', ['year'], 'album:2'],
    ['max', ['released'], 2001], ['maxId', ['title'], '1'], ['maxKey', ['released'], 'album:1'], ['count', [], 2],
    ['page', [1, 5], [2001]], ['pageOfIds', [0, 1], ['2']], ['pageOfKeys', [1, 1], ['album:1']],
    ['first', [], 1990], ['firstId', [], '2'], ['firstKey', [], 'album:2'],
    ['all', [{ pageSize: 1 }], [1990, 2001]], ['allIds', [{ pageSize: 1 }], ['2', '1']], ['allKeys', [], ['album:2', 'album:1']],
  ]) {
    for (const name of [method, `return${method[0].toUpperCase()}${method.slice(1)}`]) {
      assert.deepEqual(simplify(await albums.search().sortBy('year')[name](...args)), want, name);
    }
  }
  for (const [method, want] of Object.entries({ sortAsc: '2', sortAscending: '2', sortDesc: '1', sortDescending: '1' })) {
    assert.equal(await albums.search()[method]('title').firstId(), want);
  }
  same(await albums.search().where('live').true().first(), JSON.parse(JSON.stringify(first)));
}

for (const [name, create] of Object.entries(clients)) {
  for (const dataStructure of ['HASH', 'JSON']) {
    test(`${dataStructure}, ${name}`, async (t) => {
      const client = await connect(t, create);
      const albums = new Repository(new Schema('album', fields, { dataStructure }), client);
      await albums.createIndex();
      await albums.createIndex();
      await albums.save('1', first);
      await albums.save('2', second);
      await checkConditions(albums);
      await checkResults(albums);

      const id = (await albums.save({ year: 1 }))[EntityId];
      same((await albums.fetch('2', id, 'none')).map((a) => a.year ?? null), [1990, 1, null]);
      assert.deepEqual((await albums.fetch('1')).released, released);
      await albums.expire('1', 100);
      await albums.expireAt(['2'], new Date(Date.now() + 200_000));
      assert.ok(await client.ttl('album:1') > 50 && await client.ttl('album:2') > 150);
      await albums.remove(id);
      await albums.save('2', {});
      same(await albums.search().allIds(), dataStructure === 'HASH' ? ['1'] : ['1', '2']);

      const changed = new Repository(new Schema('album', fields, { dataStructure, useStopWords: 'OFF' }), client);
      await changed.createIndex(); // replaces the index
      assert.equal(await changed.search().where('title').matches('the').firstId(), '1');
      await albums.dropIndex();
      await albums.dropIndex();
      await assert.rejects(albums.search().count(), /no such index/);
      const phonetic = new Repository(new Schema('p', { a: { type: 'text', matcher: 'dm:en' } }, { dataStructure }), client);
      await assert.rejects(phonetic.createIndex(), /PHONETIC is not supported/);
    });
  }

  test(`Client, nested documents, ${name}`, async (t) => {
    const schema = new Schema('user', { city: { type: 'string', path: '$.homes[*].city' }, scores: { type: 'number[]' } }, {
      useStopWords: 'CUSTOM', stopWords: ['x'],
    });
    const client = await (await new Client().open(url)).use(await connect(t, create));
    const users = client.fetchRepository(schema);
    await users.createIndex();
    await users.save('ann', { homes: [{ city: 'Rome' }], scores: [1, 9] });
    same(await users.search().where('city').eq('rome').and('scores').gt(5).allIds(), ['ann']);
    await client.close();
    assert.equal(client.isOpen(), false);
  });
}
