/** This module lists the scripts of `deno task bench NAME` and `deno task suite NAME`. */

export interface Script {
  /** The path from the root of the repository. */
  readonly script: string;
  /** Whether dist/trilog must be compiled first. */
  readonly needsBinary?: boolean;
  readonly description: string;
}

export type Scripts = Readonly<Record<string, Script>>;

export const DEFAULT_BENCHMARK = "client";

export const BENCHMARKS: Scripts = {
  "client": {
    script: "tools/bench/run.ts",
    needsBinary: true,
    description: "measure the client library's rates and delays (--rounds N)",
  },
  "endurance": {
    script: "tools/bench/endurance.ts",
    needsBinary: true,
    description: "measure memory during ten minutes of full load, the cost of idle partitions, " +
      "and restarts with large data sets",
  },
  "age": {
    script: "tools/bench/age/run.ts",
    needsBinary: true,
    description: "judge a server in 256 MiB with 100 million batches (--batches N,N); " +
      "needs 15 GB of disk",
  },
  "restart": {
    script: "tools/bench/restart/run.ts",
    needsBinary: true,
    description:
      "measure restarts after 500,000 workflows (--workflows N), also beside the builds in " +
      "FOLDER...; writes a table of tools/bench/README.md",
  },
  "backup": {
    script: "tools/bench/backup/run.ts",
    needsBinary: true,
    description: "measure the CPU time and temporary disk of backups and restores, beside " +
      "NATS and Redis (two minutes); writes a table of tools/bench/README.md",
  },
  "backlog": {
    script: "tools/bench/backlog.ts",
    needsBinary: true,
    description: "measure throughput and memory while 10 GB are written, and then read while the " +
      "producer continues; needs 35 GB of disk",
  },
  "cores": {
    script: "tools/bench/cores.ts",
    needsBinary: true,
    description: "compare a server with one broker process to a server with two (one minute)",
  },
  "silence": {
    script: "tools/bench/silence/run.ts",
    needsBinary: true,
    description: "measure how long clients wait when a server goes silent, beside NATS and etcd " +
      "(--beside FOLDER, --only PART,...; five minutes); writes tables of tools/bench/README.md",
  },
  "sites": {
    script: "tools/bench/sites/run.ts",
    needsBinary: true,
    description: "run three servers at a distance, lose each site, and take backups (--only " +
      "PART,...); writes tables of tools/bench/README.md",
  },
  "distance": {
    script: "tools/bench/distance/run.ts",
    needsBinary: true,
    description:
      "measure the bytes and round trips of both libraries on slow links, also beside the " +
      "earlier build in FOLDER (two minutes); writes a table of tools/bench/README.md",
  },
  "servers": {
    script: "tools/bench/servers.ts",
    needsBinary: true,
    description: "compare one and three `trilog server` processes with separate managers and " +
      "brokers",
  },
  "replicas": {
    script: "tools/bench/replicas.ts",
    needsBinary: true,
    description: "compare the rate, delay, CPU time and failover of jobs with five replicas " +
      "and with three; writes a table of tools/bench/README.md",
  },
  "neighbours": {
    script: "tools/bench/neighbours.ts",
    needsBinary: true,
    description: "measure the longest wait of a job beside bulk and compaction, and the bytes " +
      "that a replay reads",
  },
  "library": {
    script: "tools/bench/library/run.ts",
    description: "compare the proposals a second of trilog/raft in Node.js with hashicorp/raft",
  },
  "tls": {
    script: "tools/bench/tls.ts",
    needsBinary: true,
    description: "compare three servers with TLS to three without; writes a table of " +
      "tools/bench/README.md",
  },
  "work": {
    script: "tools/bench/work.ts",
    needsBinary: true,
    description: "measure a work group's throughput and latency, and a backlog of a million " +
      "jobs; writes tables of tools/bench/README.md",
  },
  "steps": {
    script: "tools/bench/steps.ts",
    needsBinary: true,
    description: "measure steps beside DBOS, children beside BullMQ's flows, and 100,000 " +
      "sleeping jobs (--only steps,children,sleeping); writes tables of tools/bench/README.md",
  },
  "search": {
    script: "tools/bench/search.ts",
    needsBinary: true,
    description: "measure searches in a history of a million jobs, and how they delay other jobs " +
      "(--jobs N)",
  },
  "keys": {
    script: "tools/bench/keys.ts",
    needsBinary: true,
    description: "measure fair queues with 10,000 keys and a million jobs (--only latency," +
      "throughput,scaling,earlier)",
  },
  "schedules": {
    script: "tools/bench/schedules.ts",
    needsBinary: true,
    description: "measure 10,000 schedules that are due in one second, in 256 MiB (--queues N)",
  },
  "slots": {
    script: "tools/bench/slots.ts",
    needsBinary: true,
    description: "measure a worker whose 22 queues share four slots (--only turns,cpu --python)",
  },
  "job-memory": {
    script: "tools/bench/job_memory.ts",
    needsBinary: true,
    description: "measure memory during ten minutes of jobs with retries, dead jobs and killed " +
      "workers (--minutes N)",
  },
  "large-values": {
    script: "tools/bench/large_values.ts",
    needsBinary: true,
    description: "measure the memory and the disk space of 100 agents with 15 MB of values each " +
      "(--minutes N)",
  },
  history: {
    script: "tools/bench/history.ts",
    needsBinary: true,
    description: "compare the jobs a second and the memory of a queue with and without a history",
  },
  overload: {
    script: "tools/bench/overload/run.ts",
    needsBinary: true,
    description: "judge throttled servers under surges, and slow disks, beside an earlier build " +
      "([FOLDER] --only PART,...); writes tools/bench/README.md",
  },
  queues: {
    script: "tools/bench/many_queues.ts",
    needsBinary: true,
    description:
      "compare a creation, a scrape, a backup and a restart with 100 and 1,000 queues, " +
      "beside an earlier build ([FOLDER])",
  },
  features: {
    script: "tools/bench/features/run.ts",
    needsBinary: true,
    description:
      "time singletons, signals, children, values, consumers and the search through each interface",
  },
  "queue-costs": {
    script: "tools/bench/queue_costs.ts",
    needsBinary: true,
    description: "compare the CPU time of jobs, a backup and a restore with 50 and 500 queues",
  },
  "small-machine": {
    script: "tools/bench/small_machine.ts",
    needsBinary: true,
    description:
      "run a server in 256 MiB with 100 queues, a million waiting jobs and results for " +
      "an hour (--minutes N), and restart it; or with bursts of large requests (--bursts)",
  },
  "frequent-backups": {
    script: "tools/bench/frequent_backups.ts",
    needsBinary: true,
    description: "measure the latency of workflows beside a backup every minute, and what a lost " +
      "disk then costs (--only latency,loss --minutes N); needs restic",
  },
  "python": {
    script: "tools/bench/python/run.ts",
    description: "measure a Python worker's idle cost and processes, and compare it with Celery " +
      "(--only idle,processes,celery,adds --rounds N); needs redis-server, and writes tables of " +
      "tools/bench/README.md",
  },
  "python-soak": {
    script: "tools/bench/python/soak.ts",
    description: "check that Python workers do not grow during an hour of failures, timeouts and " +
      "crashes (--minutes N)",
  },
  "compaction": {
    script: "tools/bench/compaction.ts",
    needsBinary: true,
    description: "measure the speed of log compaction, and a producer's latency meanwhile",
  },
  "sqs": {
    script: "tools/bench/sqs.ts",
    needsBinary: true,
    description: "measure the SQS API beside ElasticMQ, and 2,000 idle long polls",
  },
  "busy-machine": {
    script: "tools/bench/busy_machine.ts",
    needsBinary: true,
    description: "count the elections of 500 partitions under load beside busy loops; writes a " +
      "table of tools/bench/README.md",
  },
  "runaway": {
    script: "tools/bench/runaway.ts",
    needsBinary: true,
    description: "add and finish jobs while a stream fills the disks of one server and of three; " +
      "needs the right to mount",
  },
  "store": {
    script: "tools/bench/full_store.ts",
    needsBinary: true,
    description: "fill the cluster's key-value store, and count the queue's elections while it " +
      "writes checkpoints",
  },
  "partitions": {
    script: "tools/bench/partitions.ts",
    needsBinary: true,
    description: "measure creating thousands of partitions, their idle cost, adding more, and " +
      "recovery after all brokers are killed (--partitions N --more N)",
  },
  "growth": {
    script: "tools/bench/growth.ts",
    needsBinary: true,
    description: "measure how throughput and CPU time change with the load and the cluster size",
  },
  "costs": {
    script: "tools/bench/costs.ts",
    needsBinary: true,
    description: "measure the servers' CPU time for messages of 1 KiB from kcat, and for " +
      "500 schedules that tick together (--only bulk,schedules --previous BINARY)",
  },
  "production": {
    script: "tools/bench/production/run.ts",
    needsBinary: true,
    description: "the main benchmark of jobs: three servers with TLS and delayed links, beside " +
      "BullMQ, RabbitMQ and other checkouts ([FOLDER...] --only PART,... --loads 10@80:5); " +
      "needs root, and writes tables of tools/bench/README.md",
  },
  "workflows": {
    script: "tools/bench/workflows/run.ts",
    needsBinary: true,
    description: "measure what a queue costs on one server and on three, beside BullMQ " +
      "(--rounds N --seconds N); needs root, and writes a table of tools/bench/README.md",
  },
  "clients": {
    script: "tools/bench/production/clients.ts",
    needsBinary: true,
    description: "measure a job's wait for every client, with TLS and without ([FOLDER...] " +
      "--only CLIENT,... --rounds N)",
  },
  "builds": {
    script: "tools/bench/builds.ts",
    needsBinary: true,
    description: "compare jobs, steps, ids, delays, failovers and a steady load with the builds " +
      "in other checkouts: deno task bench builds FOLDER... (--only LOAD,...)",
  },
  "syncs": {
    script: "tools/bench/syncs.ts",
    needsBinary: true,
    description:
      "count the syncs of three servers on a disk like a Mac's, also beside the builds " +
      "in FOLDER... (--rounds N)",
  },
  "peers": {
    script: "tools/bench/peers/run.ts",
    needsBinary: true,
    description: "compare trilog with a minimal replicator, and with Kafka, NATS, RabbitMQ and " +
      "etcd if they are installed (--only " +
      "idle,floor,steady,transactions,librdkafka,java,partitions,own,store,failover " +
      "--previous BINARY); writes tables and the chart of tools/bench/README.md",
  },
};

export const SUITES: Scripts = {
  languages: {
    script: "tests/course/languages/suite.ts",
    description: "grade our solutions in Go and Python on all assignments, and ten mistakes of " +
      "each ([go] [python] --only mistakes or solution --seed N --seeds N)",
  },
  grader: {
    script: "tests/course/student/suite.ts",
    needsBinary: true,
    description:
      "test the course's grader with mistaken and correct Rafts, and with a class of 30 " +
      "([mistakes] [class] [hidden] [variants --seed N --seeds N]); all seeds take hours",
  },
  "kafka": {
    script: "tests/integration/kafka/programs/run.ts",
    description: "run Kafka's frameworks and the clients' own test suites, fetched with Maven, " +
      "Go and npm; writes a table of docs/kafka.md",
  },
  "kafka-differential": {
    script: "tests/integration/kafka/differential/run.ts",
    description: "send the same requests to a real Kafka and to trilog, and compare the " +
      "responses (--only NAME --seed N); needs Java, Maven and Go; writes " +
      "docs/reference/kafka.md",
  },
  "kafka-gaps": {
    script: "tests/integration/kafka/gaps/run.ts",
    description: "have nine Kafka clients read aborted, compacted and restored partitions from " +
      "trilog and from a real Kafka; installs them in ~/.cache, and writes the table " +
      "of tests/integration/kafka/gaps/README.md",
  },
  "sqs": {
    script: "tests/integration/sqs/run.ts",
    description: "run Amazon's SDKs and five job frameworks against SQS's API (--only NAME); " +
      "installs them in ~/.cache, and writes the table of docs/sqs.md",
  },
  "localstack": {
    script: "tests/integration/localstack/run.ts",
    description: "run LocalStack's SQS tests that were validated against Amazon, in a network " +
      "namespace; writes the table of tests/integration/localstack/README.md",
  },
  "openapi": {
    script: "tests/integration/openapi/run.ts",
    description: "check /openapi.json with schemathesis, and run a producer and a worker from a " +
      "generated Python client; installs these tools in ~/.cache",
  },
  "node-frameworks": {
    script: "tests/integration/docs/node_frameworks.ts",
    description: "run docs/client-library.md under Next.js, Vite and NestJS, with edits and a " +
      "build; installs them with npm",
  },
  "python-hosts": {
    script: "tests/integration/python/hosts.ts",
    description: "run a Django application with TLS and users under gunicorn's worker classes, " +
      "uvicorn and uWSGI, and print a table; installs them in ~/.cache",
  },
  "python-install": {
    script: "tests/integration/python/install.ts",
    description: "install both Python distributions from wheels and from the git URL of this " +
      "repository, and follow docs/jobs/python.md with them",
  },
  "django": {
    script: "tests/integration/python/django.ts",
    description: "test the Django backend with Django 5.2 and django-tasks; needs PostgreSQL",
  },
  "previous-release": {
    script: "tests/releases/previous/run.ts",
    description: "run the manual and the Python tests of release 0.9.0 against this build, with " +
      "the libraries of both ([manual] [python] [types] [old] [new] [PAGE...] [test_NAME.py...])",
  },
  archives: {
    script: "tests/integration/copies/archives.ts",
    needsBinary: true,
    description:
      "start a server on copies that tar and rsync have made under load, of this build " +
      "and of 0.9.0 (--count N --release COMMIT or BINARY --cores N)",
  },
  "file-systems": {
    script: "tests/integration/copies/file_systems.ts",
    needsBinary: true,
    description: "check on ext4, XFS, Btrfs, an overlay and FUSE that only a copy counts as one " +
      "([NAME...]); needs root",
  },
  "peers": {
    script: "tests/integration/docs/peers.ts",
    description: "run the programs for BullMQ and Celery that the manual shows beside trilog's; " +
      "needs redis-server",
  },
  restic: {
    script: "tests/integration/restic/run.ts",
    needsBinary: true,
    description: "run the commands of deploy/backup with restic, against a folder and against " +
      "SeaweedFS, and restore three lost servers; installs both with micromamba",
  },
  "bad-week": {
    script: "tests/integration/bad_week/run.ts",
    needsBinary: true,
    description: "take a shop through fourteen incidents, with an operator who runs only the " +
      "commands that trilog prints (--seed N --batches N --only EVENT,... --verbose)",
  },
  readers: {
    script: "tests/integration/readers/run.ts",
    description: "prepare twelve tasks for readers of the manual, and check their solutions " +
      "(install, prepare or check FOLDER); needs root",
  },
  "five-replicas": {
    script: "tests/integration/cluster_life/five_replicas.ts",
    needsBinary: true,
    description: "run an application while its cluster goes to five replicas, loses each pair of " +
      "servers with their disks, and returns to three",
  },
  tenants: {
    script: "tests/integration/docs/tenants.ts",
    needsBinary: true,
    description: "run the example with 500 tenants, one of which sends 20,000 jobs, and kill " +
      "the coordinator meanwhile",
  },
  windows: {
    script: "tests/platforms/wine/run.ts",
    description: "run the README's commands, chaos and jobs with Deno for Windows under Wine " +
      "(--only NAME,... --list); installs Wine in ~/.cache",
  },
  relay: {
    script: "tests/integration/relay/run.ts",
    description: "run the relay on PostgreSQL with Prisma, Drizzle, Knex and postgres.js, as " +
      "docs/jobs/database.md shows; installs them with npm",
  },
};
