// Runs a job with BullMQ, in the Redis of REDIS_URL.
const { Queue, QueueEvents, Worker } = require("bullmq");

async function main() {
  const options = { connection: { url: process.env.REDIS_URL } };
  const queue = new Queue("sums", options);
  const events = new QueueEvents("sums", { ...options, lastEventId: "0" });
  const worker = new Worker("sums", async (job) => job.data[0] + job.data[1], options);
  await worker.waitUntilReady();
  const job = await queue.add("add", [3, 4]);
  const result = await job.waitUntilFinished(events);
  console.log(`result ${result}, workers ${(await queue.getWorkers()).length}`);
  await Promise.all([worker.close(), events.close(), queue.close()]);
}

main();
