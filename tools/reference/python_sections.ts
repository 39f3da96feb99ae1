/** This module assigns each export of the Python package to a section of its reference. */

import type { Library } from "./library_sections.ts";

export const PYTHON_MODULES: readonly Library[] = [
  {
    name: "trilog",
    sections: {
      "Connecting": "Client",
      "Queues": "Queue Settings AddOptions NewJob AddManyError Duration Counts",
      "Running jobs":
        "Worker SharedSlots Job Middleware PermanentError Retry Release JobLogHandler " +
        "JobLogFilter",
      "Steps, waits and children": "Step SendOptions SendAtEndOptions NewMessage Signal " +
        "Suspended StepError ChildError Child ChildOutcome Parent",
      "Results and progress":
        "JobHandle AddedJob JobStatus ChildCounts FailedAttempt JobFailedError " +
        "JobResult Statistics Percentiles",
      "Adding jobs on a schedule": "Schedules ScheduleOptions Schedule",
      "Events": "Event Subscription SubscriptionOptions Published",
      "Limits, debouncing and history": "Rate PerKey KeyList KeyCounts Debounce History",
      "Searching for jobs": "SearchFilter SearchPage FoundJob SearchOmission JobHistory LogLine " +
        "Timeline TimelineStep TimelineChild StepFailure PendingSignal RerunReport LeftOutJobs " +
        "StillDeadJobs",
      "Returned dictionaries": "QueueDict CountsDict SettingsDict OverrideDict RateDict " +
        "PerKeyDict DebounceDict HistoryDict WorkerDict JobDict FailedAttemptDict " +
        "TimelineDict ParentDict TimelineStepDict TimelineChildDict StepFailureDict " +
        "PendingSignalDict LifetimeDict MismatchDict EndMessageDict ObstacleDict",
      "Producers and consumers": "Producer Consumer Message Reader ReaderOptions Record",
      "The key-value store": "KeyValueStore KvWriteOptions KvEntry KvPage KvChange Feed",
      "Locks": "Lock LockOptions LockHolder Fence",
      "Errors": "TrilogError",
      "asyncio and ASGI": "AsyncClient AsyncQueue AsyncJob AsyncJobHandle AsyncAddedJob " +
        "AsyncSchedules AsyncEvent AsyncSubscription AsyncProducer AsyncConsumer " +
        "AsyncReader AsyncKeyValueStore AsyncFeed AsyncLock PendingLock",
    },
  },
  {
    name: "trilog.outbox",
    sections: { "Adding jobs in a database transaction": "add add_async Relay schema Dialect" },
  },
  {
    name: "trilog.django",
    sections: { "Django": "task_queue retry keyed_by current_job clean_connections" },
  },
  {
    name: "trilog.django.backend",
    sections: { "The backend for Django's tasks": "TrilogBackend" },
  },
  {
    name: "trilog.testing",
    sections: {
      "Testing": "run_job run_job_async RunOptions SentSignal JobRun SentMessage Wait Server " +
        "memory_store replay_jobs replay_jobs_async ReplayReport ReplayedJob ReplayError",
    },
  },
  {
    name: "trilog.testing.plugin",
    sections: { "Fixtures for pytest": "trilog_run trilog_server" },
  },
];

/** The classes whose constructors programs call. The library creates the objects of all others. */
export const CONSTRUCTED_CLASSES: ReadonlySet<string> = new Set(
  ("Client AsyncClient Worker NewJob NewMessage Signal Rate PerKey Debounce History Retry " +
    "Release JobLogHandler Relay Server SentSignal").split(" "),
);
