// node client.js standalone|static|cluster ADDRESS...
// Writes and reads until it is killed, and prints a line for each request that succeeds.
const { GlideClient, GlideClusterClient, Logger, NodeDiscoveryMode } = require("@valkey/valkey-glide");
const { setTimeout: pause } = require("node:timers/promises");

const [mode, ...list] = process.argv.slice(2);
const options = {
  addresses: list.map((address) => ({ host: address.split(":")[0], port: Number(address.split(":")[1]) })),
  requestTimeout: 5000,
  advancedConfiguration: { connectionTimeout: 10000 },
};

async function main() {
  Logger.init("off");
  const client = await (mode === "cluster"
    ? GlideClusterClient.createClient({ ...options, readFrom: "AZAffinity", clientAz: "near" })
    : GlideClient.createClient(mode === "static" ? { ...options, nodeDiscoveryMode: NodeDiscoveryMode.Static } : options));
  for (let n = 1; ; n++) {
    try {
      await client.hset(mode, { n: String(n) });
      console.log(n, mode === "cluster" ? await client.hlen(mode) : await client.hget(mode, "n"));
    } catch (error) {
      console.error(error.message);
    }
    await pause(20);
  }
}

main();
