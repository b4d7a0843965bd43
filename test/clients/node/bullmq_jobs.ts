// Enqueues or runs BullMQ jobs, with the settings of docs/guides/job-queues.md. queues_test.go
// describes the environment variables and the output.
//
// Usage: bullmq_jobs.ts produce|work
import { setTimeout as sleep } from 'node:timers/promises';
import { Queue, Worker } from 'bullmq';

interface Payload {
  n: number;
}

function env(name: string): string {
  const value = process.env[name];
  if (value === undefined) {
    throw new Error(`The environment variable ${name} is not set.`);
  }
  return value;
}

const sentinels = env('SENTINELS')
  .split(' ')
  .map((address) => {
    const url = new URL(`redis://${address}`);
    return { host: url.hostname, port: Number(url.port) };
  });

const connection = {
  name: 'mymaster',
  sentinels,
  sentinelCommandTimeout: 1000,
  socketTimeout: 15000,
};

function report(n: number, error?: string): void {
  console.log(JSON.stringify({ n, at: Date.now() / 1000, error }));
}

function logError(error: Error): void {
  console.error(String(error));
}

async function produce(): Promise<never> {
  const queue = new Queue<Payload>(env('QUEUE'), { connection }).on('error', logError);
  const batchSize = Number(env('BATCH'));
  for (let first = 1; ; first += batchSize) {
    const batch = Array.from({ length: batchSize }, (_, i) => first + i);
    try {
      do {
        await sleep(5);
      } while ((await queue.getWaitingCount()) >= 2 * batchSize);
      await queue.addBulk(batch.map((n) => ({ name: 'job', data: { n }, opts: { removeOnComplete: true } })));
      batch.forEach((n) => report(n));
    } catch (error) {
      batch.forEach((n) => report(n, String(error)));
    }
  }
}

function work(): void {
  new Worker<Payload>(
    env('QUEUE'),
    async (job) => {
      await sleep(Number(env('JOB_MS')));
      report(job.data.n);
    },
    { connection, concurrency: Number(env('CONCURRENCY')) },
  ).on('error', logError);
}

if (process.argv[2] === 'produce') {
  void produce();
} else {
  work();
}
