// Every method of LangChain's vector stores, cache and chat history.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  Custom, FluentRedisVectorStore, Geo, Num, RedisCache, RedisChatMessageHistory, RedisVectorStore, Tag, Text, Timestamp,
} from '@langchain/redis';
import { clients, connect, embed, embeddings, mustCall, same, texts, url } from './common.js';

mustCall({
  RedisVectorStore, 'RedisVectorStore.prototype': RedisVectorStore.prototype, FluentRedisVectorStore,
  'FluentRedisVectorStore.prototype': FluentRedisVectorStore.prototype, RedisCache: RedisCache.prototype,
  RedisChatMessageHistory: RedisChatMessageHistory.prototype,
});

const metadata = [
  { kind: 'pet-cat', age: 1, note: 'quiet animal', at: [13.4, 52.5], born: new Date('2020-01-01') },
  { kind: 'dog', age: 5, note: 'very loud animal', at: [0, 51], born: new Date('2021-01-01') },
  { kind: 'pet-cat', age: 9, note: 'so hungry now', at: [0, 51], born: new Date('2022-01-01') },
];
const positions = (found) => found.map((d) => texts.indexOf((d[0] ?? d).pageContent));

// checkStore tests what both vector stores have, and deletes the index.
async function checkStore(store, client) {
  same(positions(await store.similaritySearch('cat', 2)), [0, 2]);
  same(positions(await store.asRetriever(1).invoke('dog')), [1]);
  const [[, distance]] = await store.similaritySearchWithScore('dog', 1);
  assert.ok(distance < 1e-6);
  await store.addDocuments([{ pageContent: 'fish', metadata: metadata[0] }], { keys: ['doc:i:new'] });
  assert.equal((await store.similaritySearch('fish', 1))[0].pageContent, 'fish');
  assert.ok(await client.ttl('doc:i:new') > 50);
  await store.delete({ ids: ['new'] });
  same(positions(await store.similaritySearch('fish', 1)), [2]);
  await store.delete({ deleteAll: true });
  same([await client.dbSize(), await store.dropIndex()], [0, false]);
}

for (const [name, create] of Object.entries(clients)) {
  test(`RedisVectorStore, ${name}`, async (t) => {
    const redisClient = await connect(t, create);
    const customSchema = { kind: { type: 'TAG', SORTABLE: true }, age: { type: 'NUMERIC' }, note: { type: 'TEXT' } };
    const store = await RedisVectorStore.fromTexts(texts, metadata, embeddings, { redisClient, indexName: 'i', customSchema, ttl: 100 });
    same(positions(await store.similaritySearch('cat', 2, ['loud', 'hungry'])), [2, 1]);
    same(positions(await store.similaritySearch('cat', 2, 'loud')), [1]);
    for (const [filter, want] of [
      [{ age: { min: 2 } }, [2, 1]], [{ age: { max: 5 } }, [0, 1]], [{ age: { min: 2, max: 5 } }, [1]], [{ age: 9 }, [2]],
      [{ kind: 'pet-cat' }, [0, 2]], [{ kind: ['dog', 'bird'] }, [1]], [{ note: 'loud animal' }, [1]], [{ kind: 'pet-cat', age: 1 }, [0]],
    ]) same(positions(await store.similaritySearchVectorWithScoreAndMetadata(embed('cat'), 3, filter)), want);
    assert.equal(store._vectorstoreType(), 'redis');
    await checkStore(store, redisClient);
    assert.equal(await store.checkIndexExists(), false);
  });

  test(`FluentRedisVectorStore, ${name}`, async (t) => {
    const redisClient = await connect(t, create);
    const customSchema = Object.entries({ kind: 'tag', age: 'numeric', note: 'text', at: 'geo', born: 'numeric' }).map(([name, type]) => ({ name, type }));
    const indexOptions = { ALGORITHM: 'FLAT', DISTANCE_METRIC: 'COSINE' };
    t.mock.method(console, 'warn', () => {}); // it would infer another schema from these few documents
    const store = await FluentRedisVectorStore.fromTexts(texts, metadata, embeddings, { redisClient, indexName: 'i', customSchema, indexOptions, ttl: 100 });
    const born = metadata[1].born;
    for (const [filter, want] of [
      [Tag('kind').eq('pet-cat'), [0, 2]], [Tag('kind').eq(['dog', 'bird']), [1]], [Tag('kind').ne('dog').and(Num('age').gt(1)), [2]],
      [Num('age').ne(9).and(Tag('kind').eq('dog').or(Num('age').lte(1))), [0, 1]],
      ...[[Num('age'), 5], [Timestamp('born'), born]].flatMap(([f, v]) => [
        [f.eq(v), [1]], [f.ne(v), [0, 2]], [f.gt(v), [2]], [f.gte(v), [2, 1]], [f.lt(v), [0]], [f.lte(v), [0, 1]], [f.between(v, v), [1]]]),
      [Text('note').eq('loud animal'), [1]], [Text('note').ne('loud animal'), [0, 2]], [Text('note').match('animals'), [0, 1]],
      [Text('note').wildcard('*nima*'), [0, 1]], [Text('note').fuzzy('hungri'), [2]],
      [Geo('at').within(13, 52.5, 50, 'km'), [0]], [Geo('at').outside(13, 52.5, 50, 'km'), [2, 1]], [Custom('(@age:[(5 +inf])'), [2]],
    ]) assert.deepEqual(positions(await store.similaritySearch('cat', 3, filter)), want, filter.toString());
    same([await store.checkIndexState(), store._vectorstoreType()], ['default', 'redis_fluent']);
    await checkStore(store, redisClient);
    assert.equal(await store.checkIndexState(), 'none');
  });

  test(`RedisCache and RedisChatMessageHistory, ${name}`, async (t) => {
    const client = await connect(t, create);
    const cache = new RedisCache(client);
    await cache.update('prompt', 'model', [{ text: 'a' }, { text: 'b' }]);
    same([await cache.lookup('prompt', 'model'), await cache.lookup('prompt', 'other')], [[{ text: 'a' }, { text: 'b' }], null]);

    const history = new RedisChatMessageHistory({ sessionId: 's', sessionTTL: 100, client });
    await history.addUserMessage('question');
    await history.addAIMessage('answer');
    const other = new RedisChatMessageHistory({ sessionId: 's', config: { url } });
    same((await other.getMessages()).map((m) => m.content), ['question', 'answer']);
    await other.client.quit();
    assert.ok(await client.ttl('s') > 50);
    await history.clear();
    same(await history.getMessages(), []);
  });
}
