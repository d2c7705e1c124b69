// Every method of LangGraph's checkpoints and store.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Annotation, Command, interrupt, StateGraph } from '@langchain/langgraph';
import { RedisSaver } from '@langchain/langgraph-checkpoint-redis';
import { ShallowRedisSaver } from '@langchain/langgraph-checkpoint-redis/shallow';
import { RedisStore } from '@langchain/langgraph-checkpoint-redis/store';
import { createClient } from 'redis';
import { clients, connect, embeddings, mustCall, newest, same, texts, url } from './common.js';

mustCall({
  RedisSaver, 'RedisSaver.prototype': RedisSaver.prototype, ShallowRedisSaver, 'ShallowRedisSaver.prototype': ShallowRedisSaver.prototype,
  RedisStore, 'RedisStore.prototype': RedisStore.prototype,
}, /^(migratePendingSends|checkMetadataFilterMatch)$/); // private, and only for old checkpoints or a missing index

const ttl = { defaultTTL: 10, refreshOnRead: true };
const config = { configurable: { thread_id: 'user-1:chat' } };

async function checkSaver(checkpointer, client) {
  const keepsAll = checkpointer instanceof RedisSaver;
  const graph = new StateGraph(Annotation.Root({ n: Annotation({ reducer: (a, b) => a + b, default: () => 0 }) }))
    .addNode('add', ({ n }) => ({ n: n > 100 ? interrupt('how many?') : 10 })).addEdge('__start__', 'add').compile({ checkpointer });
  await graph.invoke({ n: 1 }, config);
  assert.equal((await graph.invoke({ n: 2 }, config)).n, 23);
  same([(await graph.getState(config)).values.n, (await checkpointer.get(config)).channel_values.n], [23, 23]);
  const list = async (...args) => {
    const tuples = [];
    for await (const tuple of checkpointer.list(...args)) tuples.push(tuple);
    return tuples.sort((a, b) => a.metadata.step - b.metadata.step);
  };
  const steps = async (...args) => (await list(...args)).map((tuple) => tuple.metadata.step);
  same(await steps(config), keepsAll ? [-1, 0, 1, 2, 3, 4] : [4]);
  same(await steps(config, { filter: { source: 'loop', step: 4 } }), [4]);
  same(await steps(null, { filter: { source: 'input' } }), keepsAll ? [-1, 2] : []);
  assert.equal((await steps(config, { limit: 1 })).length, 1);
  if (keepsAll) {
    const earlier = (await list(config))[2].config;
    same(await steps(config, { before: earlier }), [-1, 0]);
    assert.equal((await graph.getState(earlier)).values.n, 11);
  }

  await graph.invoke({ n: 100 }, config); // stores pending writes
  assert.equal((await graph.getState(config)).tasks[0].interrupts[0].value, 'how many?');
  assert.equal((await graph.invoke(new Command({ resume: 7 }), config)).n, 130);
  for (const key of await client.keys('checkpoint:*')) assert.ok(await client.ttl(key) > 500, key);
  await checkpointer.deleteThread('user-1:chat');
  same([await checkpointer.getTuple(config) ?? null, await steps(config)], [null, []]);
}

async function checkStore(store, client) {
  await store.setup();
  await store.setup();
  for (const [i, text] of texts.entries()) await store.put(['users', i ? 'bob' : 'ann'], `key-${i}`, { text, i });
  await store.put(['users', 'ann'], 'key-0', { text: texts[0], i: 7 }, { ttl: 1 });
  await store.put(['notes'], 'a@b.c / {d}', { text: 'dog' }, { index: false });
  assert.equal((await store.get(['users', 'ann'], 'key-0', { refreshTTL: true })).value.i, 7);
  for (const key of await client.keys('store*')) assert.ok(await client.ttl(key) > 500, key);
  assert.equal((await store.get(['notes'], 'a@b.c / {d}')).value.text, 'dog');

  const keys = async (prefix, options) => (await store.search(prefix, options)).map((item) => item.key);
  same((await keys(['users', 'bob'])).sort(), ['key-1', 'key-2']);
  same(await keys(['users'], { filter: { i: { $gt: 2 } } }), ['key-0']);
  same([(await keys([], { limit: 3 })).length, (await keys([], { offset: 3 })).length], [3, 1]);
  same(await keys(['users'], { query: 'dog', limit: 1 }), ['key-1']);
  same(await keys([], { query: 'cat', similarityThreshold: 0.8, refreshTTL: true }), ['key-0', 'key-2']);
  same(await store.listNamespaces({ prefix: ['users'] }), [['users', 'ann'], ['users', 'bob']]);
  await store.delete(['users', 'bob'], 'key-1');
  const [, missing, found, namespaces] = await store.batch([
    { namespace: ['more'], key: 'k', value: { i: 1 } }, { namespace: ['users', 'bob'], key: 'key-1' },
    { namespacePrefix: ['more'] }, { matchConditions: [], maxDepth: 1, limit: 9, offset: 0 },
  ]);
  same([missing, found.map((item) => item.value), namespaces], [null, [{ i: 1 }], [['more'], ['notes'], ['users']]]);
  const { indexInfo, ...counts } = await store.getStatistics();
  same([counts, Number(indexInfo.numDocs ?? indexInfo.num_docs)], [{ totalDocuments: 4, namespaceCount: 4, vectorDocuments: 2 }, 4]);
}

const storeOptions = { index: { dims: 3, embed: embeddings, fields: ['text'] }, ttl };

for (const [name, create] of Object.entries(clients)) {
  for (const Saver of [RedisSaver, ShallowRedisSaver]) {
    test(`${Saver.name}, ${name}`, async (t) => {
      const client = await connect(t, create);
      const saver = name in newest ? new Saver(client, ttl) : await Saver.fromUrl(url, ttl);
      await checkSaver(saver, client).finally(() => saver.end());
    });
  }
  test(`RedisStore, ${name}`, async (t) => {
    const client = await connect(t, create);
    const store = name in newest ? new RedisStore(client, storeOptions) : await RedisStore.fromConnString(url, storeOptions);
    await checkStore(store, client).finally(() => store.close());
  });
}

test('cluster clients', async (t) => {
  const url = process.env.CLUSTER_URL;
  const client = await connect(t, () => createClient({ url }));
  const store = await RedisStore.fromCluster([{ url }], storeOptions);
  await checkStore(store, client).finally(() => store.close());

  // Without an id the saver uses KEYS, which the cluster client of node-redis 4 does not have.
  const saver = await RedisSaver.fromCluster([{ url }]);
  t.after(() => saver.end());
  const checkpoint = { v: 4, id: 'one', ts: new Date().toISOString(), channel_values: { n: 1 }, channel_versions: { n: 1 }, versions_seen: {} };
  const saved = await saver.put(config, checkpoint, { source: 'input', step: -1, parents: {} }, { n: 1 });
  same((await saver.get(saved)).channel_values, { n: 1 });
});
