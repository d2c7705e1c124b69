// node bullmq.js produce|consume PORT COUNT: a service that sends a receipt for each order.
const { Queue, Worker } = require('bullmq');

const [role, port, count] = [process.argv[2], Number(process.argv[3]), Number(process.argv[4])];
const connection = { host: '127.0.0.1', port };
console.warn = () => {}; // BullMQ warns of any eviction policy

async function produce() {
  const receipts = new Queue('receipts', { connection, defaultJobOptions: { removeOnComplete: { count: 500 } } });
  for (let order = 0; order < count; order++) {
    await receipts.add('send', { order, address: 'a'.repeat(100) });
  }
  await receipts.close();
}

function consume() {
  let left = count;
  const worker = new Worker('receipts', async (job) => job.data.order, { connection, concurrency: 10 });
  worker.on('completed', () => --left || process.exit(0));
  worker.on('error', (error) => {
    console.error(error);
    process.exit(1);
  });
}

({ produce, consume })[role]();
