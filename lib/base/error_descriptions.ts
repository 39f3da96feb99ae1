/**
 * This module says what each code of `errors.ts` means and what a user should do about it. Only the
 * generator of the manual imports it, so the client library's bundle does not contain these texts.
 */

import type { ErrorCode } from "./errors.ts";

export interface ErrorSection {
  readonly title: string;
  readonly introduction?: string;
  /** Marks the codes that never appear in a response of the HTTP API. */
  readonly isLocal?: true;
  readonly errors: { readonly [Code in ErrorCode]?: readonly [meaning: string, remedy: string] };
}

export const ERROR_SECTIONS: readonly ErrorSection[] = [{
  title: "Availability",
  errors: {
    unavailable: [
      "No server could serve the request in time. The servers are not running or cannot be " +
      "reached, a majority of the managers or of a partition's replicas is down, or the topic " +
      "is being restored.",
      "Check the address in `--bootstrap`, and run `trilog explain`. Retry when the cluster " +
      "has recovered.",
    ],
    outcome_unknown: [
      "A server may have received the write, but did not confirm it in time. This happens when " +
      "a leader fails or loses its majority during the write.",
      "Retry with the same job id or request id, or read the data to find out what happened.",
    ],
    deadline_exceeded: [
      "A request got no response within its time limit. As the reason of a job's `signal`, it " +
      "means that the job has reached the timeout of its work group.",
      "Retry with the same request id. If it happens often, run `trilog explain` to look for a " +
      "slow disk or an overloaded server. For a job, stop the work, or raise the limit with " +
      "`trilog group set --timeout`.",
    ],
    connection_closed: [
      "The connection ended before the response arrived, usually because the server stopped.",
      "Retry with the same request id. Clients reconnect by themselves.",
    ],
    cancelled: [
      "The caller gave up the request, for example with Ctrl-C or an `AbortSignal`. As the " +
      "reason of a job's `signal`, it means that the worker has stopped.",
      "Nothing, if you intended it. Check whether a cancelled write took effect before you " +
      "repeat it. Only `add`, `publish` and `enqueue` have certainly stored nothing.",
    ],
    not_leader: [
      "The server is not the leader of the partition or Raft group, or has just stopped being " +
      "it. The field `leader` has the leader's address if it is known.",
      "Retry at the leader. Clients do that by themselves, so if you see this code, check with " +
      "`trilog explain` that a leader exists.",
    ],
    overloaded: [
      "The server is short of CPU time, has too many requests, connections or unwritten " +
      "bytes, or one of its tables is full or a file is in use. The message says which.",
      "Wait and retry, and send fewer requests at a time. If the message names a " +
      "[limit](limits.md), remove what you no longer need.",
    ],
    shutting_down: [
      "The server is stopping, or your program uses a producer or a node of `trilog/raft` that " +
      "has stopped. The error of such a node is not retryable, because it never runs again.",
      "Retry at another server, create a new producer, or start a new node.",
    ],
    unknown_group: [
      "The broker does not hold a replica of the partition, usually because the partition is " +
      "being created or has moved. The group in this name is a Raft group.",
      "Retry. Clients look up the partition's brokers again by themselves.",
    ],
  },
}, {
  title: "Requests",
  errors: {
    invalid_argument: [
      "A value is missing, has the wrong type, is out of range or conflicts with another value " +
      "or with the current state.",
      "Correct the value that the message names. [Limits](limits.md) lists the ranges.",
    ],
    malformed: [
      "Data could not be decoded, such as a request body that is not JSON, a line of input, or " +
      "a stored value that you read as text or JSON.",
      "Correct the input. If a server logs this code, check which program connects to its port.",
    ],
    frame_too_large: [
      "A request or response is larger than the protocol allows, or the other side does not " +
      "speak trilog's protocol.",
      "Send less data in one request, and check that the address belongs to a trilog server.",
    ],
    no_such_route: [
      "The HTTP API has no such path. If only the method is wrong, the status is 405.",
      "Look the route up in [HTTP routes](http.md), or with `GET /`.",
    ],
    unknown_method: [
      "The server does not know the request. It is a different kind of server, such as an ATM " +
      "instead of a manager, or it runs an older release.",
      "Check the address, and compare `trilog --version` of the client and the server.",
    ],
    unsupported_version: [
      "The operation needs a higher feature level than the cluster has, or the data or the " +
      "other server comes from a newer release.",
      "Run `trilog cluster level` to see what holds the level back, and " +
      "[upgrade](../operations/changing-a-cluster.md#upgrade) those servers. Open newer data with the newer " +
      "trilog.",
    ],
    request_expired: [
      "The send time of a request is too old or lies in the future, so it may be a late copy. This attempt had no effect.",
      "Send the request again with the same id, and correct its send time by the `time_ms` of the response. The libraries do so automatically.",
    ],
    session_expired: [
      "The bank or the key-value store no longer remembers this client or its request id, so " +
      "it refused the request instead of risking a second execution. An earlier attempt may " +
      "have taken effect.",
      "Read the current state. If the change is still needed, send it with a new request id.",
    ],
    stale_sequence: [
      "A delayed request arrived after a later one of the same client, and was ignored.",
      "Usually nothing, because clients handle it. If it persists, check that two processes do " +
      "not share one consumer id or transactional id.",
    ],
    internal: [
      "Something unexpected happened, which is probably a bug in trilog. A client also reports " +
      "this code if a newer server returns a code that the client does not know.",
      "Read the message and the server's log, and check whether the operation took effect. " +
      "Report the bug with both and with the output of `trilog --version`.",
    ],
  },
}, {
  title: "Logins and permissions",
  errors: {
    unauthorized: [
      "The token, user name or password is missing or wrong, or the request is reserved for " +
      "the cluster's own servers.",
      "Pass `--token-file`, or `--user` and `--password-file`. Over HTTP, send an " +
      "`Authorization` header. See [Users and permissions](../security.md).",
    ],
    not_authorized: [
      "The login succeeded, but the user lacks the permission that the message names.",
      "Run `trilog whoami`, and let an administrator add the permission with `trilog grant`. " +
      "See [permissions by operation](permissions.md).",
    ],
    too_many_attempts: [
      "Too many wrong passwords have come from your IP address. Another client at that address " +
      "may have sent them.",
      "Find and correct the client with the wrong password. Then wait a few seconds and retry.",
    ],
    refused_origin: [
      "The request looks as if a web page of another site had sent it, or it uses a host name " +
      "that the server does not know.",
      "From a browser, send `content-type: application/json` from a page of this server. List " +
      "the server's DNS names in `--http-names`.",
    ],
    no_such_user: [
      "The user does not exist.",
      "Check the name with `trilog user list`.",
    ],
    user_exists: [
      "A user with this name already exists.",
      "Choose another name, or change the existing user with `trilog user password` or `trilog " +
      "grant`.",
    ],
    last_admin: [
      "The change would leave the remaining users without an administrator.",
      "Make another user an administrator first, with `trilog grant NAME admin '*'`.",
    ],
  },
}, {
  title: "Topics and messages",
  errors: {
    no_such_topic: [
      "The topic does not exist, or has been deleted.",
      "Check the name with `trilog topic list`, or create the topic with `trilog topic create`. " +
      "For a queue of jobs, add `--until-done`, or it keeps finished jobs for ever.",
    ],
    topic_exists: [
      "A topic with this name already exists.",
      "Use the existing topic or choose another name. In the library, pass `ifNotExists`. " +
      "Before a restore, delete the topic or use an empty cluster.",
    ],
    invalid_topic: [
      "The name is not a valid topic name, or it is reserved for trilog's internal topic.",
      "Use only letters, digits, dots, dashes and underscores.",
    ],
    topic_replaced: [
      "The topic was deleted and created again while you were using it, so your offsets belong " +
      "to the old topic.",
      "Read the new topic from its beginning. A partition reader does that by itself with " +
      '`onReplaced: "restart"`.',
    ],
    no_such_partition: [
      "The topic has no partition with this number. Numbers start at 0.",
      "Look up the partitions with `trilog topic describe`, or add some with `trilog topic " +
      "alter`.",
    ],
    too_many_partitions: [
      "The cluster would have more partitions than its limit allows.",
      "Delete topics, use fewer partitions, or raise `--max-partitions` on all servers or " +
      "managers.",
    ],
    not_enough_brokers: [
      "Too few brokers are running to hold the replicas of a new partition, or to take over " +
      "those of a broker that you want to drain.",
      "Start the missing brokers or add one, and retry. `trilog cluster status` lists them.",
    ],
    message_too_large: [
      "A message, a batch or the body of an HTTP request exceeds its [size " +
      "limit](limits.md#messages).",
      "Send less data, or raise the topic's limit with `trilog topic alter " +
      "--max-message-bytes`.",
    ],
    invalid_batch: [
      "A batch of messages is damaged or breaks a rule, for example because a message for a " +
      "compacted topic has no key.",
      "Correct what the message names, and send the batch again.",
    ],
    out_of_order_sequence: [
      "A producer's batch does not have the next sequence number, so an earlier batch is " +
      "missing.",
      "Usually nothing, because producers resend their batches in order. If it reaches your " +
      "program, create a new producer and send the unacknowledged messages again.",
    ],
    offset_out_of_range: [
      "The partition has no message at this offset. Retention has deleted it, or the offset is " +
      "beyond the end.",
      "Choose where to continue with `--on-behind` or the option `onBehind`, or move the group " +
      "with `trilog group reset`. Raise the retention limits if consumers often fall behind.",
    ],
  },
}, {
  title: "Groups, jobs and transactions",
  errors: {
    no_such_group: [
      "The consumer group or work group does not exist. A consumer group without members is " +
      "deleted after `--group-retention`, which by default applies only to Kafka's clients.",
      "Check the name with `trilog group list`. The first consumer or worker creates a group.",
    ],
    group_not_empty: [
      "The operation needs a group without members, but consumers or workers are still " +
      "connected.",
      "Stop them, wait until `trilog group describe` shows none, and retry.",
    ],
    too_many_groups: [
      "The cluster has reached its [limit](limits.md#consumer-groups) of groups, or of the " +
      "partitions that all groups consume together.",
      "Delete unused groups with `trilog group delete`.",
    ],
    no_such_member: [
      "The consumer is no longer a member of its group, usually because it sent no heartbeat " +
      "within its session timeout.",
      "Usually nothing, because consumers rejoin by themselves. If it happens often, raise the " +
      "session timeout.",
    ],
    fenced: [
      "Another process has taken over. A consumer's partition or instance id belongs to " +
      "another member, a job was cancelled or lost its lease, or the lock that a write names " +
      "as its fence is no longer held. For `take`, the worker has already sent a higher sequence.",
      "Stop working on that partition, job or lock, because its new owner repeats the work. " +
      "Give each process its own instance id, and an HTTP worker a new id at each start.",
    ],
    no_such_job: [
      "The work group has no job with this address, or no longer remembers this id. Calls that " +
      "show or change a job also do not find a finished one.",
      "Look for the job with `trilog job list`.",
    ],
    job_finished: [
      "A signal was sent to a job that is finished, so no wait can receive it.",
      "Read the job's result. Its wait may have timed out, or the job may have been cancelled.",
    ],
    job_failed: [
      "The job has no result, because it is dead, was cancelled, has expired or was lost.",
      "Read the state and the last error, which the message names. A dead job can be retried.",
    ],
    forgotten: [
      "The job is finished, but its result has expired, was evicted, or was never stored. After a " +
      "restore or a start on a copy, a job that was lost has this code too.",
      "Keep results for longer, or let the handler store what must last in your database.",
    ],
    upload_needed: [
      "A step's value is large, and the coordinator has not received all of it.",
      "Upload the value from its start, and then repeat the request. The libraries do that themselves.",
    ],
    value_lost: [
      "The servers have lost a large value of a step, as after an unclean recovery or a start on a copy.",
      "The job cannot continue, and a retry makes it dead again. Rerun it to begin anew.",
    ],
    results_not_kept: [
      "The job's work group keeps no results.",
      "Set the group's `keepResultsMs` above 0.",
    ],
    no_such_step: [
      "The job has stored no value for a step or a cursor with this name, or it is finished.",
      "Check the name with `trilog job show`. Read a large value before the job finishes.",
    ],
    no_such_schedule: [
      "The topic has no schedule with this name.",
      "Check the name with `trilog schedule list`.",
    ],
    producer_fenced: [
      "The transaction has timed out, or another process has started with the same " +
      "transactional id. The transaction is aborted.",
      "After a timeout, run the transaction again. If another process has the id, stop this " +
      "one.",
    ],
    no_transaction: [
      "The transaction has already ended, or the partition is not part of it.",
      "Begin a new transaction and send its messages again.",
    ],
  },
}, {
  title: "Registered producers and consumers",
  introduction: "These codes come from the " +
    "[routes](http.md#registered-producers-and-consumers) with which HTTP clients " +
    "register as producers and consumers.",
  errors: {
    no_such_producer: [
      "No producer is registered with this id. The registration or its topic may have been " +
      "deleted. In a transaction, the code means that the coordinator does not know the " +
      "producer's id.",
      "Register again with `POST /producer/register`, or create a new transactional producer.",
    ],
    no_such_consumer: [
      "No consumer is registered with this id. The registration or its topic may have been " +
      "deleted.",
      "Register again with `POST /consumer/register`. The new consumer starts at the first " +
      "message.",
    ],
    wrong_topic: [
      "The producer or consumer is registered for a different topic.",
      "Name the topic of the registration, or register once for each topic.",
    ],
  },
}, {
  title: "The key-value store and locks",
  errors: {
    no_such_key: [
      "The key does not exist, or has expired.",
      "Treat the key as absent, or set it first.",
    ],
    key_exists: [
      "The write required that the key does not exist, but it does. A restore also fails with " +
      "this code if the store already has keys.",
      "Read the key and decide again. Restore into an empty store, or pass `--without-keys`.",
    ],
    value_differs: [
      "A compare-and-set (`cas`) found a different value than the one that you expected.",
      "Read the key again, and retry with its current value.",
    ],
    revision_differs: [
      "A conditional write found a different revision than the one that you expected, because " +
      "another client has changed the key.",
      "Read the key again, and retry with its current revision.",
    ],
    invalid_key: [
      "The key is empty, or is neither valid text nor bytes.",
      "Use a key of at least one byte.",
    ],
    key_too_large: [
      "The key or prefix exceeds its [size limit](limits.md#the-key-value-store).",
      "Use a shorter key, such as a hash of the long one.",
    ],
    value_too_large: [
      "The value exceeds its [size limit](limits.md#the-key-value-store).",
      "Store the data elsewhere and keep a reference in the key, or split it over several keys.",
    ],
    changes_forgotten: [
      "A watch cannot resume at this revision, because the store keeps only its recent " +
      "changes, or because it was restored or recovered.",
      "List the keys again, and watch from the revision of that list.",
    ],
    lock_taken: [
      "Another holder had the lock for as long as you were willing to wait. `trilog lock` " +
      "exits with 75 instead.",
      "Try again later, or wait longer with `--wait` or the option `waitMs`.",
    ],
    lock_lost: [
      "The lock could not be renewed in time, or its key was deleted, so it may have another " +
      "holder. `trilog lock` exits with 76 instead.",
      "Stop the protected work at once, and take the lock again. See " +
      "[Locks](../store.md#locks).",
    ],
  },
}, {
  title: "Storage",
  errors: {
    disk_full: [
      "A server has no space for the write on its disk, unless the message names its memory or " +
      "a file. Reading continues, and writing resumes when there is space.",
      "Free disk space, or run `trilog explain` to see what has filled the disk. " +
      "For memory, see [Memory](../production.md#choose-a-size).",
    ],
    storage_full: [
      "The key-value store, the bank, the job ids of a partition or the schedules have reached " +
      "their [limit](limits.md). The disk is not full.",
      "Delete keys or schedules. For job ids, shorten `--unique-for` or add partitions.",
    ],
    disk_failed: [
      "The operating system reported an error for a read, a write or a sync, so it is unknown " +
      "what the file holds.",
      "Check the permissions of the file that the message names, and the system's log. " +
      "[Replace the disk](../operations/recovery.md#replace-a-disk) if it is failing.",
    ],
    corrupt: [
      "A data file or a backup fails its checksum or is incomplete. The message names the file.",
      "Run `trilog verify` on the data directory. A cluster repairs or rebuilds a damaged " +
      "replica from the others. For a single server, [salvage the " +
      "partition](../operations/recovery.md#salvage-a-corrupt-partition) or [restore a " +
      "backup](../operations/backup-and-restore.md), and for a damaged backup, use another one.",
    ],
  },
}, {
  title: "Cluster membership",
  errors: {
    no_such_broker: [
      "No broker with this name is registered.",
      "Check the name with `trilog cluster status`.",
    ],
    membership_change_in_progress: [
      "An earlier change of the servers or replicas has not finished yet.",
      "Run `trilog cluster status --wait`, and then retry.",
    ],
    invalid_membership: [
      "The requested change of the managers or nodes is impossible or unsafe, for example " +
      "because too few of them would be running.",
      "Read the reason in the message, and compare the names and addresses with `trilog " +
      "cluster status`.",
    ],
    bad_handshake: [
      "The two sides of a connection could not agree on it. The address may belong to another " +
      "program or another kind of server, or only one side may use TLS.",
      "Check the address, and use `--tls-ca` on either both sides or neither. In " +
      "`trilog/raft`, give the option `tls` to all members or to none.",
    ],
    wrong_cluster: [
      "A server or a data directory belongs to a different cluster than expected. Running " +
      "clients also fail with this code when a new or restored cluster appears at their " +
      "addresses.",
      "Check `--data`, `--join`, `--peers` and `--managers`. Restart the clients of a cluster " +
      "that was replaced, unless the message says that they have continued with a restored one.",
    ],
    wrong_replica: [
      "A different server answers at the address than expected, for example because that " +
      "server has started again with an empty disk.",
      "Usually nothing, because the cluster learns the new identity. If it persists, check " +
      "that no two servers advertise the same address.",
    ],
    superseded: [
      "This server was removed from the cluster or replaced by another one with its name, so " +
      "it must not use its data any more.",
      "Leave it stopped. To bring it back, start it with an empty data directory. A removed " +
      "member may also have to be added again, which `addMember` does in `trilog/raft`.",
    ],
    rolled_back: [
      "The data directory is older than what the other servers have already seen from this " +
      "server. It was probably restored from a copy or a disk snapshot.",
      "Start the server with an empty data directory, as when you [replace a " +
      "disk](../operations/recovery.md#replace-a-disk). Never restore old copies of data directories.",
    ],
    diverged: [
      "The state of a replica differs from that of the others, although all have applied the " +
      "same log. The cause is faulty hardware or a bug. In `trilog/raft`, it is usually an " +
      "`apply` that is not deterministic, or a release that has changed its rules without a " +
      "new `version`.",
      "In `trilog/raft`, [correct the machine](../raft.md#releases) and start the node " +
      "again. Otherwise run `trilog explain` and keep the replica's files. Compare them with " +
      "`trilog inspect --diff`, test the machine's memory, and report the bug.",
    ],
  },
}, {
  title: "The command line",
  isLocal: true,
  errors: {
    usage: [
      "The command line is invalid, or a file or directory that it names cannot be used. This " +
      "is the only code that a command does not print after its message.",
      "Correct what the message names. `trilog COMMAND --help` lists the flags.",
    ],
    unknown_command: [
      "The prompt of `trilog atm` or `trilog kv` does not know this command, or its arguments " +
      "are wrong.",
      "Type `help` to list the commands.",
    ],
    address_in_use: [
      "Another process already listens on the port.",
      "Stop that process, or choose another port with `--listen`, `--base-port` or `--port`.",
    ],
    data_directory_locked: [
      "Another trilog process is using the data directory.",
      "Stop that process, or give each server its own `--data`.",
    ],
    file_exists: [
      "The backup file already exists.",
      "Choose another name, or pass `--overwrite`.",
    ],
  },
}, {
  title: "The Raft library",
  introduction: "These codes come from [`startNode`](../raft.md).",
  isLocal: true,
  errors: {
    apply_failed: [
      "The machine's `apply` has thrown, or its result is not plain JSON. Nothing was rolled back.",
      "Read the state before you repeat the command. Return refusals instead of throwing them.",
    ],
    machine_failed: [
      "The machine breaks its interface, or a method other than `apply` has thrown.",
      "Correct the method that the message names, and start the node again. The log is intact. " +
      "A member [keeps running](../raft.md#snapshots) if only a snapshot " +
      "has failed.",
    ],
    replay_differs: [
      "After a restart, the machine gave other results for old commands than it had given before.",
      "Start the previous release, and let changed rules depend on the version.",
    ],
  },
}, {
  title: "The bank",
  introduction: "These codes come from [the bank](../bank.md), the example application of " +
    "`trilog atm`.",
  isLocal: true,
  errors: {
    insufficient_funds: [
      "The account holds less money than the withdrawal or transfer needs.",
      "Use a smaller amount, or deposit money first.",
    ],
    no_such_account: [
      "The account does not exist.",
      "Check the name with `accounts`. The first deposit opens an account.",
    ],
    invalid_amount: [
      "The amount is not a positive number with at most two decimal places, or it is too large.",
      "Write an amount such as `100` or `30.50`.",
    ],
    balance_limit: [
      "The balance would exceed its [limit](limits.md#the-bank).",
      "Use a smaller amount or another account.",
    ],
    invalid_account: [
      "The name is not a valid account name.",
      "Use only letters, digits, dots, dashes and underscores.",
    ],
    same_account: [
      "A transfer names the same account as its source and its target.",
      "Name two different accounts.",
    ],
  },
}];
