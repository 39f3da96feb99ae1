/** This module assigns each export of the libraries to a section of their reference. */

export interface Library {
  /** The name under which programs import the library, which is also its key in deno.json. */
  readonly name: string;
  /** Maps the title of each section to the names of its exports, separated by spaces. */
  readonly sections: Readonly<Record<string, string>>;
}

export const LIBRARIES: readonly Library[] = [
  {
    name: "trilog/client",
    sections: {
      "Connecting": "Client ClientOptions OpenTelemetryApi",
      "Queues":
        "Queue BaseQueue QueueOptions ValueOptions QueueSettings AddOptions JobToAdd AddManyError QueueJob " +
        "QueueHandler QueueProcessOptions SharedSlots " +
        "QueueSchedules QueueScheduleOptions " +
        "QueueIntervalOptions QueueSchedule StandardSchema " +
        "StandardSchemaResult StandardSchemaIssue Requeued QueueJobDetails QueueJobPage",
      "Events": "EventTopic EventOptions Subscription SubscriptionOptions",
      "Steps, waits and children":
        "RunningStep StepArgument StepContext StepOptions StepError StepFailure ChildError " +
        "WorkflowStep SendAtEndOptions SignalOptions JobLifetime SaveOptions MessageToSend " +
        "Destination Stored JsonValue WaitForOptions ReceivedSignal SendOptions ChildJob " +
        "ChildrenOptions ChildOutcome ChildOutcomes ParentJob JobTimeline TimelineStep " +
        "TimelineChild PendingSignal",
      "Results and progress":
        "JobHandle AddedJob JobWaitOptions JobStatus JobStatusState ChildCounts " +
        "JobOutcome JobFailedError JobResult JobResultListOptions JobResultPage JobStatistics " +
        "JobPercentiles",
      "Searching for jobs":
        "JobSearchFilter JobSearchOptions JobSearchPage JobHistory FoundJob FoundJobState " +
        "FoundInput JobSearchOmission JobSearchOmissionKind",
      "Topics": "CreateTopicOptions AlterTopicOptions DeleteTopicOptions TopicDetails",
      "Adding jobs": "EnqueueOptions DeadlineOptions Enqueued Schedules ScheduleOptions " +
        "IntervalOptions Schedule ScheduleRun",
      "Enqueueing in a database transaction": "Relay RelayOptions OutboxQuery OutboxDialect " +
        "InvalidOutboxRow outboxSchema",
      "Running jobs": "Job JobHandler JobProcessor ProcessOptions WorkOptions Worker " +
        "JobLogLine PermanentError DoneOptions PauseOptions FailureOptions StopProcessingOptions",
      "Managing jobs": "JobGroup JobGroupOptions JobGroupSettings JobRate JobGroupSummary " +
        "JobGroupDescription JobWorker JobCounts JobState JobReference JobFilter JobListOptions " +
        "SettingOverride JobRetryFilter JobRetryOptions JobCancelOptions " +
        "RerunOptions RerunReport LeftOutJobs LeftOutReason StillDeadJobs StillDeadReason " +
        "JobPage JobDetails JobAttempt JobAddress parseJobAddress formatJobAddress " +
        "JobKeyListOptions JobKeyList JobKeyCounts",
      "Fairness, debouncing and history":
        "JobFeatureOptions PerKeyOptions PerKeySettings KeyRate " +
        "DebounceOptions DebounceSettings HistoryOptions HistorySettings",
      "Producing messages": "Producer ProducerOptions OutgoingMessage OutgoingHeader " +
        "BytesOrText Delivered DeliveryCallback Acks Compression compressionCodes",
      "Consuming messages": "Consumer ConsumerOptions StopOptions Message MessageBatch " +
        "BatchRecord RecordHeader TopicPartition PartitionListener AssignmentStrategy Loss " +
        "PartitionReader ReaderOptions Fetched",
      "Transactions": "Transaction TransactionOptions",
      "The key-value store": "KeyValueStore KvEntry KvRequestOptions KvWriteOptions " +
        "KvSetOptions KvRenewOptions KvFence KvListOptions KvPage KvWatchOptions KvChange " +
        "KvChangesOptions KvChanges StoreClient StoreClientOptions",
      "Locks": "Lock LockOptions LockReleaseOptions LockHolder WatchLockOptions",
      "Errors": "TrilogError ErrorCode AnyErrorCode ErrorDetails errorCodes",
      "Clocks and randomness": "Clock Timer Random",
    },
  },
  {
    name: "trilog/testing",
    sections: {
      "Testing a handler": "runJob RunJobOptions JobRun ChildRun SentJobMessage withMemoryStore",
      "Testing a release": "replayJobs ReplayReport ReplayedJob ReplayError",
      "Testing with a server":
        "startServer TestServer TestServerOptions QueueSelection IdleOptions",
    },
  },
  {
    name: "trilog/raft",
    sections: {
      "Raft nodes": "startNode NodeOptions TlsOptions RaftNode CallOptions ProposeOptions " +
        "ReadOptions NodeStatus MemberStatus LeaderChange restoreBackup RestoreOptions",
      "State machines": "Machine CommandContext VersionContext CommandOf ResultOf",
      "Raft servers": "make RaftServer ServerOptions ServerState StartResult ApplyMessage Peer " +
        "Persister",
      "Testing Raft services": "Network NetworkOptions Handler MemoryPersister Prng",
    },
  },
  {
    name: "trilog/raft/testing",
    sections: {
      "Simulating a state machine":
        "simulate SimulateOptions SimulationReport SimulationError SimulationFailure",
    },
  },
];
