// Socket.IO and BullMQ behind a load balancer: node one_server.js PORT
// It exits with 0 if both find all their processes, whichever members those have reached.
const assert = require('assert')
const { once } = require('events')
const { createServer } = require('http')
const { createAdapter } = require('@socket.io/redis-adapter')
const { Queue, Worker } = require('bullmq')
const Redis = require('ioredis')
const { Server } = require('socket.io')
const { io: connect } = require('socket.io-client')

const connection = { host: '127.0.0.1', port: Number(process.argv[2]), maxRetriesPerRequest: null }

async function socketServer() {
  const publisher = new Redis(connection)
  await publisher.ping()
  const subscriber = new Redis(connection)
  const http = createServer().listen(0, '127.0.0.1')
  const io = new Server(http, { adapter: createAdapter(publisher, subscriber, { requestsTimeout: 60_000 }) })
  await once(http, 'listening')
  await subscriber.ping() // after the adapter's subscriptions
  await once(connect(`http://127.0.0.1:${http.address().port}`, { transports: ['websocket'] }), 'connect')
  return io
}

async function run() {
  const servers = [await socketServer(), await socketServer(), await socketServer()]
  for (let i = 0; i < 3; i++) {
    const worker = new Worker('mail', async () => {}, { connection })
    await once(worker, 'ready')
  }
  const found = { sockets: [], workers: [] }
  for (const io of servers) {
    found.sockets.push((await io.fetchSockets()).length)
    found.workers.push((await new Queue('mail', { connection }).getWorkers()).length)
  }
  assert.deepStrictEqual(found, { sockets: [3, 3, 3], workers: [3, 3, 3] })
}

setTimeout(() => assert.fail('no result within two minutes'), 120_000)
run().then(() => process.exit(0))
