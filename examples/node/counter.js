// Increments a counter five times a second, exactly once each time, while nodes fail.
//
//     npm ci && node counter.js KEY HOST:PORT...
const { randomUUID } = require("node:crypto");
const { setTimeout: sleep } = require("node:timers/promises");
const Redis = require("ioredis");

// Applies a request only if its number is higher than the last one of this client.
const INCREMENT = `
local client, request = ARGV[1], tonumber(ARGV[2])
if request > tonumber(redis.call('HGET', KEYS[2], client) or 0) then
  redis.call('INCR', KEYS[1])
  redis.call('HSET', KEYS[2], client, ARGV[2])
end
return redis.call('GET', KEYS[1])
`;

// After TIMEOUT the write may have been applied, after APPLIED it was, after the others it was not.
const RETRYABLE = new Set(["TIMEOUT", "APPLIED", "NOQUORUM", "BUSY", "LOADING"]);

// Sends commands to one node, and moves to the next node when that one fails.
class Group {
  constructor(addresses) {
    this.addresses = addresses;
    this.current = 0;
    this.node = connect(addresses[0]);
  }

  // Sends a command until a node answers it. The command must be safe to repeat.
  async retry(...command) {
    for (;;) {
      try {
        return await this.node.call(...command);
      } catch (error) {
        // Any error but a ReplyError means that there was no reply: the write may have been applied.
        if (error instanceof Redis.ReplyError && !RETRYABLE.has(error.message.split(" ")[0])) {
          throw error;
        }
        console.error(`${this.addresses[this.current]}: ${error.message}`);
      }
      this.node.disconnect();
      this.current = (this.current + 1) % this.addresses.length;
      this.node = connect(this.addresses[this.current]);
      await sleep(200);
    }
  }
}

function connect(address) {
  const node = new Redis(`redis://${address}`, {
    connectionName: "counter-node", // recorded in the history of each key
    lazyConnect: true,
    connectTimeout: 2000,
    commandTimeout: 15000, // longer than the server's write-timeout
    retryStrategy: null, // Group.retry decides what is sent again
  });
  node.on("error", () => {}); // the pending command fails too, and Group.retry reports that
  return node;
}

async function main(key, ...addresses) {
  if (addresses.length === 0) {
    throw new Error("usage: counter.js KEY HOST:PORT...");
  }
  const group = new Group(addresses);
  const client = randomUUID();
  for (let request = 1; ; request++) {
    const value = await group.retry("EVAL", INCREMENT, 2, key, `{${key}}:clients`, client, request);
    console.log(`request ${request}: ${key} = ${value}`);
    await sleep(200);
  }
}

main(...process.argv.slice(2)).catch((error) => {
  console.error(error.message);
  process.exit(1);
});
