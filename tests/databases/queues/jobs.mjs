// `node jobs.mjs add N` queues N jobs in BullMQ. `run` prints the data of all that wait.
import { Queue, Worker } from "bullmq";

const connection = { url: process.env.REDIS_URL };
const [verb, count] = process.argv.slice(2);
if (verb === "add") {
  const queue = new Queue("jobs", { connection });
  for (let number = 0; number < count; number++) await queue.add("echo", { number });
  await queue.close();
} else {
  const numbers = [];
  const worker = new Worker("jobs", async (job) => numbers.push(job.data.number), { connection });
  await new Promise((resolve) => worker.on("drained", resolve));
  await worker.close();
  console.log("BullMQ", ...numbers);
}
