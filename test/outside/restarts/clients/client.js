// The first argument chooses between ioredis and node-redis.
const [library, role, route, key, interval, ...addresses] = process.argv.slice(2);
const nodes = addresses.map((address) => ({ host: address.split(":")[0], port: Number(address.split(":")[1]) }));
const hasTimeouts = !["haproxy", "local"].includes(route);
const blockSeconds = hasTimeouts ? 1 : 0;

async function ioredis() {
  const Redis = require("ioredis");
  const timeouts = hasTimeouts ? { connectTimeout: 1000, socketTimeout: 3000 } : {};
  const client =
    route === "sentinel" ? new Redis({ name: "mymaster", sentinels: nodes, sentinelCommandTimeout: 1000, ...timeouts })
    : route === "cluster" ? new Redis.Cluster(nodes, { redisOptions: timeouts })
    : new Redis({ ...nodes[0], ...timeouts });
  client.on("error", () => {});
  return {
    async push(value) {
      if (value % 2 === 0) return client.rpush(key, value);
      const replies = await client.pipeline([["rpush", key, value], ...Array(9).fill(["llen", key])]).exec();
      for (const [error] of replies) if (error) throw error;
    },
    pop: () => client.blpop(key, blockSeconds),
    subscribe: (listener) => client.on("message", listener).subscribe("news"),
    close: async () => client.disconnect(),
  };
}

async function nodeRedis() {
  const { createClient, createSentinel, createCluster } = require("redis");
  const timeouts = hasTimeouts ? { pingInterval: 1000, socket: { connectTimeout: 1000, socketTimeout: 3000, reconnectStrategy: 100 } } : {};
  const client =
    route === "sentinel"
      ? createSentinel({ name: "mymaster", sentinelRootNodes: nodes, nodeClientOptions: timeouts, sentinelClientOptions: timeouts })
    : route === "cluster"
      ? createCluster({ rootNodes: nodes.map((socket) => ({ socket })), defaults: timeouts, topologyRefreshOnReconnectionAttemptStrategy: 100 })
    : createClient({ ...timeouts, socket: { ...nodes[0], ...timeouts.socket } });
  client.on("error", () => {});
  const connected = client.connect();
  if (role !== "subscriber") await connected;
  return {
    push: (value) => Promise.all([client.rPush(key, value), ...Array.from({ length: (value % 2) * 9 }, () => client.lLen(key))]),
    pop: () => client.blPop(key, blockSeconds),
    subscribe: (listener) => connected.then(() => client.subscribe("news", listener)),
    close: async () => client.destroy(),
  };
}

const connect = library === "ioredis" ? ioredis : nodeRedis;
const report = (error) => console.log(JSON.stringify(String(error)));
const sleep = (milliseconds) => new Promise((resolve) => setTimeout(resolve, milliseconds));

const roles = {
  async writer(client) {
    for (let n = 0; ; n++) {
      await client.push(String(n)).then(() => console.log("ok"), report);
      await sleep(Number(interval));
    }
  },
  async worker(client) {
    for (;;) await client.pop().then((job) => job && console.log("ok"), (error) => sleep(100, report(error)));
  },
  async subscriber(client) {
    let silence = hasTimeouts && setTimeout(() => {
      silence = null; // a client that is closed while it connects may go on, and must not be replaced again
      client.close().catch(report);
      connect().then(roles.subscriber);
    }, 3000);
    await client.subscribe(() => {
      console.log("ok");
      if (silence) silence.refresh();
    }).catch(report);
  },
};
connect().then(roles[role]);
