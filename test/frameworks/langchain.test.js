// LangChain's vector stores, and LangGraph's checkpoints and store.
import assert from 'node:assert/strict';
import { createRequire } from 'node:module';
import { test } from 'node:test';
import { FluentRedisVectorStore, Geo, Num, RedisVectorStore, Tag, Text } from '@langchain/redis';
import { Annotation, StateGraph } from '@langchain/langgraph';
import { RedisSaver } from '@langchain/langgraph-checkpoint-redis';
import { ShallowRedisSaver } from '@langchain/langgraph-checkpoint-redis/shallow';
import { RedisStore } from '@langchain/langgraph-checkpoint-redis/store';

const url = process.env.REDIS_URL;
const { createClient } = createRequire(import.meta.resolve('@langchain/redis'))('redis'); // the version that LangChain uses

// A text is embedded by counting three words.
const embed = (text) => ['cat', 'dog', 'fish'].map((word) => text.split(word).length - 0.99);
const embeddings = { embedQuery: async (text) => embed(text), embedDocuments: async (texts) => texts.map(embed) };
const texts = ['a cat sleeps', 'a dog barks', 'the cat eats fish'];
const metadata = [
  { kind: 'pet-cat', age: 1, note: 'quiet animal', at: [13.4, 52.5] },
  { kind: 'dog', age: 5, note: 'very loud animal', at: [0, 51] },
  { kind: 'pet-cat', age: 9, note: 'hungry', at: [0, 51] },
];

async function connect(t) {
  const client = await createClient({ url }).connect();
  t.after(() => client.quit());
  await client.flushAll();
  return client;
}

test('RedisVectorStore', async (t) => {
  const customSchema = { kind: { type: 'TAG' }, age: { type: 'NUMERIC' } };
  const store = await RedisVectorStore.fromTexts(texts, metadata, embeddings, { redisClient: await connect(t), indexName: 'i', customSchema });
  const contents = (documents) => documents.map((d) => (d[0] ?? d).pageContent);
  assert.deepEqual(contents(await store.similaritySearch('cat', 2)), [texts[0], texts[2]]);
  assert.deepEqual(contents(await store.similaritySearch('cat', 2, ['loud'])), [texts[1]]);
  assert.deepEqual(contents(await store.similaritySearchVectorWithScoreAndMetadata(embed('cat'), 3, { age: { min: 2 } })), [texts[2], texts[1]]);
  await store.addDocuments([{ pageContent: 'fish', metadata: {} }]);
  await store.delete({ ids: ['0'] });
  assert.deepEqual(contents(await store.similaritySearch('cat', 1)), [texts[2]]);
  await store.delete({ deleteAll: true });
  assert.equal(await store.checkIndexExists(), false);
});

test('FluentRedisVectorStore', async (t) => {
  const customSchema = [{ name: 'kind', type: 'tag' }, { name: 'age', type: 'numeric' }, { name: 'note', type: 'text' }, { name: 'at', type: 'geo' }];
  const store = await FluentRedisVectorStore.fromTexts(texts, metadata, embeddings, { redisClient: await connect(t), indexName: 'i', customSchema });
  const finds = async (filter, ages) => assert.deepEqual((await store.similaritySearch('cat', 3, filter)).map((d) => d.metadata.age), ages);
  await finds(undefined, [1, 9, 5]);
  await finds(Tag('kind').eq('pet-cat'), [1, 9]);
  await finds(Tag('kind').ne('dog').and(Num('age').gt(1)), [9]);
  await finds(Num('age').ne(9).and(Tag('kind').eq('dog').or(Num('age').lte(1))), [1, 5]);
  await finds(Text('note').eq('loud animal'), [5]);
  await finds(Text('note').wildcard('*nima*'), [1, 5]);
  await finds(Text('note').fuzzy('hungri'), [9]);
  await finds(Geo('at').within(13, 52.5, 50, 'km'), [1]);
  await finds(Geo('at').outside(13, 52.5, 50, 'km'), [9, 5]);
  assert.equal(await store.checkIndexState(), 'default');
  assert.equal(await store.dropIndex(true), true);
});

for (const Saver of [RedisSaver, ShallowRedisSaver]) {
  test(Saver.name, async (t) => {
    await connect(t);
    const checkpointer = await Saver.fromUrl(url, { defaultTTL: 10, refreshOnRead: true });
    t.after(() => checkpointer.end());
    const graph = new StateGraph(Annotation.Root({ n: Annotation({ reducer: (a, b) => a + b, default: () => 0 }) }))
      .addNode('add', () => ({ n: 10 })).addEdge('__start__', 'add').compile({ checkpointer });
    const config = { configurable: { thread_id: 'user-1:chat' } };
    await graph.invoke({ n: 1 }, config);
    assert.equal((await graph.invoke({ n: 2 }, config)).n, 23);
    assert.equal((await graph.getState(config)).values.n, 23);
    const steps = async (options) => {
      const list = [];
      for await (const tuple of checkpointer.list(config, options)) list.push(tuple.metadata.step);
      return list.sort();
    };
    assert.deepEqual(await steps(), Saver === RedisSaver ? [-1, 0, 1, 2, 3, 4] : [4]);
    assert.deepEqual(await steps({ filter: { source: 'loop', step: 4 } }), [4]);
    await checkpointer.deleteThread('user-1:chat');
    assert.equal(await checkpointer.getTuple(config), undefined);
  });
}

test('RedisStore', async (t) => {
  await connect(t);
  const store = await RedisStore.fromConnString(url, { index: { dims: 3, embed: embeddings, fields: ['text'] }, ttl: { defaultTTL: 10 } });
  t.after(() => store.close());
  await store.setup();
  for (const [i, text] of texts.entries()) await store.put(['users', i ? 'bob' : 'ann'], `key-${i}`, { text, i });
  await store.put(['users', 'ann'], 'key-0', { text: texts[0], i: 7 });
  assert.equal((await store.get(['users', 'ann'], 'key-0')).value.i, 7);
  const keys = async (prefix, options) => (await store.search(prefix, options)).map((item) => item.key);
  assert.deepEqual((await keys(['users', 'bob'])).sort(), ['key-1', 'key-2']);
  assert.deepEqual(await keys(['users'], { filter: { i: { $gt: 2 } } }), ['key-0']);
  assert.deepEqual(await keys(['users'], { query: 'dog', limit: 1 }), ['key-1']);
  assert.deepEqual(await store.listNamespaces(), [['users', 'ann'], ['users', 'bob']]);
  await store.delete(['users', 'bob'], 'key-1');
  assert.equal((await store.batch([{ namespace: ['users', 'bob'], key: 'key-1' }]))[0], null);
  assert.equal((await store.getStatistics()).totalDocuments, 2);
});
