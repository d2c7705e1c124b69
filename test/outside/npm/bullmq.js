// Workers of BullMQ while nodes are killed: node bullmq.js PORT SECONDS
// It adds jobs for that long and ends with 0 when each of them is done, with its result.
const { Queue, Worker } = require('bullmq')

const port = Number(process.argv[2])
const seconds = Number(process.argv[3])
const patience = 60_000 // milliseconds, for what is left in the end
const connection = { host: '127.0.0.1', port, maxRetriesPerRequest: null, retryStrategy: () => 50 }
const pause = ms => new Promise(resolve => setTimeout(resolve, ms))

async function run() {
  const queue = new Queue('jobs', { connection })
  const workers = Array.from({ length: 3 }, () => new Worker('jobs', async job => {
    await pause(5)
    if (job.data.n % 10 === 0 && job.attemptsMade === 0) throw new Error('again')
    return job.data.n * job.data.n
  }, { connection, concurrency: 4, lockDuration: 3000, stalledInterval: 1000, maxStalledCount: 1000 }))
  for (const each of [queue, ...workers]) each.on('error', () => {}) // of connections, which come back

  let n = 0
  const add = n => queue.add('job', { n }, { jobId: `job-${n}`, attempts: 10, priority: n % 3, delay: n % 7 === 0 ? 50 : 0 })
  for (const end = Date.now() + seconds * 1000; Date.now() < end;) {
    await Promise.all(Array.from({ length: 10 }, () => add(n++)))
  }
  let left = Array.from({ length: n }, (_, i) => i)
  for (const end = Date.now() + patience; left.length > 0; await pause(100)) {
    const still = []
    for (const i of left) {
      const job = await queue.getJob(`job-${i}`)
      if (!job) throw new Error(`job ${i} is lost`)
      if (job.finishedOn && job.returnvalue === i * i) continue
      if (await job.isFailed()) throw new Error(`job ${i} failed: ${job.failedReason}`)
      still.push(i)
    }
    left = still
    if (Date.now() > end) throw new Error(`${left.length} jobs of ${n} were never done: ${left.slice(0, 20)}`)
  }
  console.log(`${n} jobs`)
}

run().then(() => process.exit(0), err => { console.error(err); process.exit(1) })
