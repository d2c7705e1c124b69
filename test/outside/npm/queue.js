// A job queue and a rate limiter, whose work is done by scripts. It ends with 0 if all jobs were done once and the limiter let through what it may.
const { Queue, Worker } = require('bullmq')
const { RateLimiterRedis } = require('rate-limiter-flexible')
const Redis = require('ioredis')

const jobs = 100
const patience = 30_000 // milliseconds
const connection = { host: '127.0.0.1', port: Number(process.argv[2]), maxRetriesPerRequest: null }

async function queue() {
  const q = new Queue('jobs', { connection })
  const done = new Set()
  const worker = new Worker('jobs', async job => {
    if (job.data.n % 10 === 0 && job.attemptsMade === 0) throw new Error('again')
  }, { connection, concurrency: 5 })
  const all = new Promise((resolve, reject) => {
    setTimeout(() => reject(new Error(`${done.size} jobs of ${jobs} were done`)), patience)
    worker.on('error', reject)
    worker.on('completed', job => {
      if (done.has(job.data.n)) reject(new Error(`job ${job.data.n} was done twice`))
      if (done.add(job.data.n).size === jobs) resolve()
    })
  })
  await q.addBulk(Array.from({ length: jobs }, (_, n) => ({ name: 'job', data: { n }, opts: { attempts: 3, priority: n % 3, delay: n % 7 === 0 ? 50 : 0 } })))
  await all
  await worker.close()
  const counts = await q.getJobCounts('completed', 'failed', 'active', 'delayed')
  if (counts.completed !== jobs || counts.failed + counts.active + counts.delayed > 0) throw new Error(JSON.stringify(counts))
}

async function limiter() {
  const limit = new RateLimiterRedis({ storeClient: new Redis(connection), points: 5, duration: 3600 })
  const asked = await Promise.allSettled(Array.from({ length: 20 }, () => limit.consume('user')))
  const allowed = asked.filter(a => a.status === 'fulfilled').length
  if (allowed !== 5) throw new Error(`${allowed} were let through, want 5`)
}

Promise.all([queue(), limiter()]).then(() => process.exit(0), err => { console.error(err); process.exit(1) })
