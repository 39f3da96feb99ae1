/**
 * The feature levels that occur only in stored data, with a constant for each feature that they
 * introduced. A restart replays old entries, so their behaviour must stay in the state machines.
 *
 * Every group that serves has all of these features (levels.ts). Only state machines, codecs,
 * storage and migrations may therefore import this file.
 */

/** The only feature level that the first releases support. */
export const FIRST_LEVEL = 1;

/** The second level is released. */
export const SECOND_LEVEL = 2;

/** A broker registers the name of the server that it is part of. */
export const COMBINED_SERVERS_LEVEL = SECOND_LEVEL;
/** Topics can be compacted, so batches and logs may have gaps in their offsets. */
export const COMPACTION_LEVEL = SECOND_LEVEL;
/** Coordinator partitions store groups, work groups and committed offsets. */
export const COORDINATOR_LEVEL = SECOND_LEVEL;
/** A partition's start offset can be in the middle of a batch. */
export const EXACT_DELETION_LEVEL = SECOND_LEVEL;
/** The managers record samples of the cluster's state. */
export const HISTORY_LEVEL = SECOND_LEVEL;
/** A broker's heartbeat lists only changes, and its response has the cluster's level. */
export const INCREMENTAL_HEARTBEATS_LEVEL = SECOND_LEVEL;
/** A partition records and lists the offsets that an unclean recovery lost. */
export const LOST_OFFSETS_LEVEL = SECOND_LEVEL;
/** A cluster of fewer than three brokers can create topics. */
export const MIN_REPLICAS_LEVEL = SECOND_LEVEL;
/** Topics have options other than their retention limits. */
export const TOPIC_OPTIONS_LEVEL = SECOND_LEVEL;
/** Partitions accept transactional batches and their markers. */
export const TRANSACTIONS_LEVEL = SECOND_LEVEL;

/** The third level is released. */
export const THIRD_LEVEL = 3;

/** A group reads added partitions and recreated topics from their first message. */
export const ADDED_PARTITIONS_LEVEL = THIRD_LEVEL;
/** A key-value store has conditional writes, times to live and fencing tokens. */
export const CONDITIONAL_WRITES_LEVEL = THIRD_LEVEL;
/** A backup is consistent across partitions, and includes the metadata of committed offsets. */
export const CONSISTENT_BACKUPS_LEVEL = THIRD_LEVEL;
/** The metadata states the defaults for new topics, such as their retention time. */
export const DEFAULT_RETENTION_LEVEL = THIRD_LEVEL;
/** A work group remembers its longer lease length after the setting was shortened. */
export const FORMER_LEASE_LEVEL = THIRD_LEVEL;
/** A group's topics include those in which it has only committed offsets. */
export const GROUP_TOPICS_LEVEL = THIRD_LEVEL;
/** A work group keeps totals of its jobs, and reports their counts by state. */
export const JOB_COUNTS_LEVEL = THIRD_LEVEL;
/** A work group stores the errors of failed attempts, and dead letters carry them. */
export const JOB_ERRORS_LEVEL = THIRD_LEVEL;
/** A partition refuses a second job with the same id. */
export const JOB_IDS_LEVEL = THIRD_LEVEL;
/** A work group has a timeout, a rate limit and a concurrency limit, and can be paused. */
export const JOB_LIMITS_LEVEL = THIRD_LEVEL;
/** Jobs can be listed, retried and cancelled, and stay listed after they became dead letters. */
export const JOB_MANAGEMENT_LEVEL = THIRD_LEVEL;
/** A coordinator scans new messages into the job table, which then has priorities and due times. */
export const JOB_SCAN_LEVEL = THIRD_LEVEL;
/** A batch may exceed 1 MiB. It is sent in large frames and stored in pieces. */
export const LARGE_BATCHES_LEVEL = THIRD_LEVEL;
/** A consumer group may have 10,000 partitions and topics. */
export const LARGE_GROUPS_LEVEL = THIRD_LEVEL;
/** Offsets carry their log index, so that a late decision cannot overwrite a newer offset. */
export const OFFSET_ORDER_LEVEL = THIRD_LEVEL;
/** Brokers receive the topic options that apply to the batches of Kafka clients. */
export const PRODUCE_OPTIONS_LEVEL = THIRD_LEVEL;
/** Brokers register their public addresses, and handshakes tell them to clients. */
export const PUBLIC_ADDRESSES_LEVEL = THIRD_LEVEL;
/** A request may choose the brokers of new partitions. */
export const REPLICA_ASSIGNMENTS_LEVEL = THIRD_LEVEL;
/** A restore keeps its topics closed until it ends, and can be resumed or abandoned. */
export const RESUMABLE_RESTORES_LEVEL = THIRD_LEVEL;
/** Coordinator partitions store schedules and send their ticks. */
export const SCHEDULES_LEVEL = THIRD_LEVEL;
/** Work groups can serve as SQS queues. */
export const SQS_LEVEL = THIRD_LEVEL;
/** A static member can be suspended, and can rejoin without a new assignment. */
export const STATIC_MEMBERS_LEVEL = THIRD_LEVEL;
/** The cluster has a key-value store, and users have grants for its keys. */
export const STORE_LEVEL = THIRD_LEVEL;
/** A job that may have crashed a worker is delivered alone, and prefetched jobs lose no attempt. */
export const SUSPECT_JOBS_LEVEL = THIRD_LEVEL;
/** The coordinator checks the protocol that a Kafka client names in SyncGroup. */
export const SYNC_GROUP_CHECKS_LEVEL = THIRD_LEVEL;
/** A transactional id passes to another user once its owner has been removed. */
export const TRANSACTION_OWNERS_LEVEL = THIRD_LEVEL;
/** A delayed request of a Kafka client cannot affect a later transaction. */
export const TRANSACTION_TICKETS_LEVEL = THIRD_LEVEL;

/** The fourth level is released. */
export const FOURTH_LEVEL = 4;

/** A work group may send first attempts to workers before their deliveries are committed. */
export const EARLY_DELIVERY_LEVEL = FOURTH_LEVEL;
/** An unknown Kafka producer starts at sequence number 0, unless the leader lets it resume. */
export const FIRST_SEQUENCE_LEVEL = FOURTH_LEVEL;
/** Work groups store the results of jobs, and workers report progress. */
export const JOB_RESULTS_LEVEL = FOURTH_LEVEL;
/** Jobs have steps, waits and children, and coordinators send their messages from an outbox. */
export const JOB_STEPS_LEVEL = FOURTH_LEVEL;
/** A consumer group may have members of both of Kafka's group protocols. */
export const GROUP_MIGRATION_LEVEL = FOURTH_LEVEL;
/** The `range` strategy gives a member the same partition numbers in topics of equal size. */
export const COPARTITIONING_LEVEL = FOURTH_LEVEL;
/** A consumer group forgets a topic in which all its offsets were deleted. */
export const TOPIC_REMOVAL_LEVEL = FOURTH_LEVEL;
/** A user may have the `inspect` permission, which allows reading jobs without taking them. */
export const INSPECT_PERMISSION_LEVEL = FOURTH_LEVEL;
/** A partition remembers the ticks that a schedule skipped, and accepts them after a correction. */
export const TICK_GAPS_LEVEL = FOURTH_LEVEL;
/** A work group records the deliveries of the jobs that were released at the second level. */
export const KEY_CLAIMS_LEVEL = FOURTH_LEVEL;
/** A key-value store postpones the expiry of its keys when the time of its log steps forward. */
export const TIME_STEPS_LEVEL = FOURTH_LEVEL;
/** Managers and coordinators repeat the checks of a user where a change could have overtaken them. */
export const REPEATED_CHECKS_LEVEL = FOURTH_LEVEL;
/** An unclean recovery may continue from a quarantined replica. */
export const SALVAGE_LEVEL = FOURTH_LEVEL;

/** The fifth level is released. */
export const FIFTH_LEVEL = 5;

/** An HTTP worker may keep one identity across its requests, which every server must respect. */
export const WORKER_IDENTITY_LEVEL = FIFTH_LEVEL;
/** The save of a cursor may send messages. */
export const SAVE_MESSAGES_LEVEL = FIFTH_LEVEL;
/** A time step does not age the job ids, producers, requests and waits from after its jump. */
export const BACKDATED_STATE_LEVEL = FIFTH_LEVEL;
/** A backup may ask to delay commits and signals for longer than the servers' default. */
export const BACKUP_DELAYS_LEVEL = FIFTH_LEVEL;
/** The managers know how often the cluster is backed up, and when a backup was last stored. */
export const BACKUP_ROUTINE_LEVEL = FIFTH_LEVEL;
/** A cluster remembers which one it has replaced by a restore, so that clients can continue. */
export const RESTORE_ORIGINS_LEVEL = FIFTH_LEVEL;
/** A wait for children may have a deadline, at which the unfinished children are cancelled. */
export const CHILD_TIMEOUTS_LEVEL = FIFTH_LEVEL;
/** Cancelling a parent also cancels the children that have died, even if they were retried. */
export const DEAD_CHILDREN_LEVEL = FIFTH_LEVEL;
/** A reset reports no child as lost that its group will scan again. */
export const RESCANNED_CHILDREN_LEVEL = FIFTH_LEVEL;
/** The managers remember their newest requests regardless of age. */
export const KEPT_REQUESTS_LEVEL = FIFTH_LEVEL;
/** A leader makes all replicas evict results, errors and senders to fit their memory. */
export const MEMORY_BOUNDS_LEVEL = FIFTH_LEVEL;
/** A work group may be fair to its keys, and may limit the concurrency and the rate of each. */
export const PER_KEY_LEVEL = FIFTH_LEVEL;
/** A new job of a work group may supersede the waiting job with its key. */
export const DEBOUNCE_LEVEL = FIFTH_LEVEL;
/** A list or a selection of jobs says whether it may lack jobs that have not been scanned. */
export const INCOMPLETE_LISTS_LEVEL = FIFTH_LEVEL;
/** A work group may copy its finished jobs to a topic. */
export const JOB_HISTORY_LEVEL = FIFTH_LEVEL;

/** The sixth level is released. */
export const SIXTH_LEVEL = 6;

/** Entries name the requests that get jobs, and record how long jobs have been without a worker. */
export const LOST_DELIVERIES_LEVEL = SIXTH_LEVEL;
/** A parent may wait for its dead children until they are retried or removed. */
export const REPAIRABLE_CHILDREN_LEVEL = SIXTH_LEVEL;
/** A search selects jobs by the time of their finish or death. */
export const END_TIMES_LEVEL = SIXTH_LEVEL;
/** A coordinator cancels the dead originals of reruns, and skips the remaining ones in a retry. */
export const RETIRED_JOBS_LEVEL = SIXTH_LEVEL;
/** A coordinator's responses carry a warning that workers log. */
export const WORKER_WARNINGS_LEVEL = SIXTH_LEVEL;
/** A message that a job sends to a queue object or an event object keeps its key in every group. */
export const STABLE_SENT_KEYS_LEVEL = SIXTH_LEVEL;
/** A restore gives the cluster a new range of offsets, in which its later queues begin too. */
export const OFFSET_RANGES_LEVEL = SIXTH_LEVEL;
/** A backup holds the job ids that partitions remember. */
export const RESTORED_IDS_LEVEL = SIXTH_LEVEL;
/** Messages with new job ids share a log entry. */
export const ID_BATCHES_LEVEL = SIXTH_LEVEL;
/** A new cluster may be closed to applications until a restore or an operator opens it. */
export const CLOSED_CLUSTERS_LEVEL = SIXTH_LEVEL;
/** A coordinator writes its rate counters to the log before it gives up its leadership. */
export const PASSED_RATES_LEVEL = SIXTH_LEVEL;
/** The managers can send only the topics that have changed since a version. */
export const CHANGED_TOPICS_LEVEL = SIXTH_LEVEL;
/** A change of a topic's options may require that they have not changed since they were read. */
export const CONDITIONAL_OPTIONS_LEVEL = SIXTH_LEVEL;
/** A search may ignore the white space around JSON's punctuation. */
export const JSON_SPACING_LEVEL = SIXTH_LEVEL;

/** The seventh level is released. */
export const SEVENTH_LEVEL = 7;

/** Steps store failures and restart timeouts, topics hold ids, and reruns replace their originals. */
export const WORKFLOWS_LEVEL = SEVENTH_LEVEL;
/** A list of jobs says since when each running one has been with its worker. */
export const START_TIMES_LEVEL = SEVENTH_LEVEL;
/** A cluster may keep five replicas, and an unfinished move may return to its voters. */
export const REPLICA_COUNT_LEVEL = SEVENTH_LEVEL;
/** Heartbeats and the status carry the used and the free bytes of each broker's disk. */
export const DISK_USAGE_LEVEL = SEVENTH_LEVEL;
/** A client merges the messages of several requests into one batch, with or without job ids. */
export const MERGED_REQUESTS_LEVEL = SEVENTH_LEVEL;
/** The entry that switches debouncing on adds the jobs that were admitted before it to the backlog. */
export const ADMITTED_BACKLOG_LEVEL = SEVENTH_LEVEL;

/** The eighth level is released. */
export const EIGHTH_LEVEL = 8;

/** Requests may carry an id and a send time, and the outcomes of administrative changes are stored. */
export const LATE_COPIES_LEVEL = EIGHTH_LEVEL;

/** The checkpoints of a partition may keep the old parts of its indexes in shared files. */
export const HISTORY_FILES_LEVEL = EIGHTH_LEVEL;

/** The state and the snapshot that a server of `make` stores have checksums. */
export const EMBEDDED_CHECKSUMS_LEVEL = EIGHTH_LEVEL;

/** A backup saves the ages of messages, from which retention can continue after a restore. */
export const RESTORED_AGES_LEVEL = EIGHTH_LEVEL;

/** An operator can name the rack whose brokers lead the partitions. */
export const LEADER_RACK_LEVEL = EIGHTH_LEVEL;

/** Workflows have versions, restarts, messages at the end, signal ids and larger values. */
export const WORKFLOW_VERSIONS_LEVEL = EIGHTH_LEVEL;

/** The ninth level is released. */
export const NINTH_LEVEL = 9;

/** A snapshot of a library's machine keeps values that JSON would change, such as `undefined`. */
export const SNAPSHOT_VALUES_LEVEL = NINTH_LEVEL;
/** A store can leave a gap in its revisions without ending its locks and watches. */
export const REVISION_GAPS_LEVEL = NINTH_LEVEL;
/** A store's snapshots keep the keys of evicted changes, so that old watches resume after a start. */
export const EVICTED_KEYS_LEVEL = NINTH_LEVEL;

/** A lone server that has started on a copy skips the values that the original may have used. */
export const COPY_JUMP_LEVEL = NINTH_LEVEL;

/** A restore can delete the first messages that it has sent to a partition. */
export const RESTORED_STARTS_LEVEL = NINTH_LEVEL;

/** A backup's cut need not wait for commits to reach the partitions that it omits. */
export const OMITTED_PARTICIPANTS_LEVEL = NINTH_LEVEL;

/** A wait can refuse the signals that miss its timeout. */
export const LATE_SIGNALS_LEVEL = NINTH_LEVEL;
/** A listed job names the cancelled job whose end it awaits. */
export const AWAITED_JOBS_LEVEL = NINTH_LEVEL;

/** Steps may return large values, which are stored in value partitions. */
export const LARGE_VALUES_LEVEL = NINTH_LEVEL;

/** The entries of a history that nobody reads are appended in larger batches. */
export const DEFERRED_HISTORY_LEVEL = NINTH_LEVEL;
