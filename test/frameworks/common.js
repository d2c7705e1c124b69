// What the tests share: connections, and the check that no method of a library is left out.
import assert from 'node:assert/strict';
import { createRequire } from 'node:module';
import { after } from 'node:test';
import { createClient } from 'redis';

export const url = process.env.REDIS_URL;
export const floats = (...list) => Buffer.from(new Float32Array(list).buffer);

// plain removes the prototypes of a reply, which differ between versions of node-redis.
export const plain = (reply) => JSON.parse(JSON.stringify(reply));
export const same = (got, want) => assert.deepEqual(plain(got), want);

// The libraries bring node-redis 4, which has only RESP2. They also accept a client of the newest version.
const old = createRequire(import.meta.resolve('@langchain/redis'))('redis');
export const newest = { RESP2: () => createClient({ url, RESP: 2 }), RESP3: () => createClient({ url, RESP: 3 }) };
export const clients = { 'node-redis 4': () => old.createClient({ url }), ...newest };

// connect returns a client of an empty database.
export async function connect(t, create) {
  const client = await create().connect();
  t.after(() => client.isOpen && client.quit());
  await client.flushAll();
  return client;
}

// mustCall fails unless the tests of the file call every method of the objects. skip is a pattern for the names of methods
// that send nothing to the server, or that are private.
export function mustCall(objects, skip = /^$/) {
  const uncalled = new Set();
  for (const [label, object] of Object.entries(objects)) {
    for (const [name, { value, writable }] of Object.entries(Object.getOwnPropertyDescriptors(object))) {
      if (typeof value !== 'function' || !writable || name === 'constructor' || skip.test(name)) continue;
      uncalled.add(`${label}.${name}`);
      object[name] = function (...args) {
        uncalled.delete(`${label}.${name}`);
        return value.apply(this, args);
      };
    }
  }
  assert.ok(uncalled.size > 0);
  after(() => assert.deepEqual([...uncalled], [], 'methods without a test'));
}

// commandsOf returns the names of the commands of a module of node-redis. Each also has a name in upper case.
export function commandsOf(module) {
  const names = [];
  for (const name in module) if (name !== name.toUpperCase() && typeof module[name] === 'function') names.push(name);
  assert.ok(names.length > 0);
  return names;
}

// recording returns a module that notes which commands are called, and a function that returns the others.
export function recording(module, names = commandsOf(module)) {
  const uncalled = new Set(names);
  const proxy = new Proxy(module, { get: (_, name) => (uncalled.delete(name), module[name].bind(module)) });
  return [proxy, () => [...uncalled]];
}

// A text is embedded by counting three words.
export const embed = (text) => ['cat', 'dog', 'fish'].map((word) => text.split(word).length - 0.99);
export const embeddings = { embedQuery: async (text) => embed(text), embedDocuments: async (list) => list.map(embed) };
export const texts = ['a cat sleeps', 'a dog barks', 'the cat eats fish'];
