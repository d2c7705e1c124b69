// The first argument chooses between ioredis and node-redis.
const [library, route, key, ...addresses] = process.argv.slice(2);
const nodes = addresses.map((address) => ({ host: address.split(":")[0], port: Number(address.split(":")[1]) }));

async function ioredis() {
  const Redis = require("ioredis");
  const client = {
    haproxy: () => new Redis(nodes[0]),
    sentinel: () => new Redis({ name: "mymaster", sentinels: nodes }),
    cluster: () => new Redis.Cluster(nodes),
  }[route]();
  client.on("error", () => {});
  return async (value) => {
    if (value % 2 === 0) return client.rpush(key, value);
    const replies = await client.pipeline([["rpush", key, value], ...Array(9).fill(["llen", key])]).exec();
    for (const [error] of replies) if (error) throw error;
  };
}

async function nodeRedis() {
  const { createClient, createSentinel, createCluster } = require("redis");
  const client = {
    haproxy: () => createClient({ socket: nodes[0] }),
    sentinel: () => createSentinel({ name: "mymaster", sentinelRootNodes: nodes }),
    cluster: () => createCluster({ rootNodes: nodes.map((socket) => ({ socket })), topologyRefreshOnReconnectionAttemptStrategy: 100 }),
  }[route]();
  client.on("error", () => {});
  await client.connect();
  return (value) => Promise.all([client.rPush(key, value), ...Array.from({ length: (value % 2) * 9 }, () => client.lLen(key))]);
}

(library === "ioredis" ? ioredis() : nodeRedis()).then(async (push) => {
  for (let n = 0; ; n++) {
    console.log(await push(String(n)).then(() => "ok", (error) => JSON.stringify(String(error))));
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
});
