/**
 * This module (`trilog/testing`) helps to test applications. {@link runJob} runs a handler without a
 * server, and {@link startServer} starts a server that is deleted after the test. {@link replayJobs}
 * tests a new release of a workflow against its unfinished jobs.
 *
 * @module
 */

export { withMemoryStore } from "./memory_store.ts";
export { replayJobs } from "./replay_jobs.ts";
export { type ReplayedJob, ReplayError, type ReplayReport } from "./replay_types.ts";
export { runJob } from "./run_job.ts";
export type { ChildRun, JobRun, RunJobOptions, SentJobMessage } from "./run_types.ts";
export {
  type IdleOptions,
  type QueueSelection,
  startServer,
  type TestServer,
  type TestServerOptions,
} from "./test_server.ts";
