/** PURE. The managers refuse commands about brokers, topics, restores and users. */

import type { RefusalTable } from "./templates.ts";

export const MANAGER_REFUSALS = {
  no_backup_routine: {
    code: "invalid_argument",
    text:
      "Cannot take a routine backup: this cluster expects no backups. If it replaces a lost cluster, restore that first. Otherwise run `trilog cluster backups --every 15m`",
  },
  no_routine_backup: {
    code: "invalid_argument",
    text:
      "Cannot record a stored backup: `trilog cluster backup --routine` has taken none of this cluster",
  },
  other_cluster: {
    code: "wrong_cluster",
    text: "Cannot initialise cluster {given}: the managers already belong to cluster {stored}",
  },
  identity_removed: {
    code: "superseded",
    text:
      "Cannot register broker {broker}: identity {identity} was removed from the cluster. With an empty data directory it can join as a new broker",
  },
  identity_replaced: {
    code: "superseded",
    text: "Cannot register broker {broker}: identity {identity} was replaced by {successor}",
  },
  identity_of_other_broker: {
    code: "invalid_argument",
    text: "Cannot register broker {broker}: its data directory belongs to broker {owner}",
  },
  broker_missing: {
    code: "no_such_broker",
    text: "Cannot {action}: it does not exist",
  },
  too_few_servers_to_drain: {
    code: "not_enough_brokers",
    text:
      "Cannot drain broker {broker}: {needed} replicas need {needed} other running servers, but the cluster has {running}. Start or add a server, or run `trilog cluster replicas {usual}`",
  },
  too_few_brokers_to_drain: {
    code: "not_enough_brokers",
    text:
      "Cannot drain broker {broker}: each partition needs {needed} other running brokers for its replicas, but the cluster has {running}",
  },
  too_few_servers_remain: {
    code: "not_enough_brokers",
    text:
      "Cannot remove broker {broker}: {count} replicas need {count} servers, and {remaining} would remain. Add a server, or run `trilog cluster replicas {usual}`",
  },
  broker_holds_replicas: {
    code: "invalid_argument",
    text: "Cannot remove broker {broker}: it holds {replicas} replicas, drain it first",
  },
  dead_broker_holds_replicas: {
    code: "invalid_argument",
    text:
      "Cannot remove broker {broker}: it holds {replicas} replicas, which must first be rebuilt on other brokers",
  },
  broker_deletes_replicas: {
    code: "membership_change_in_progress",
    text: "Cannot remove broker {broker}: it is still deleting {deleting} former replicas",
  },
  no_racks: {
    code: "invalid_argument",
    text:
      "Cannot set the leader rack to {rack}: no broker has a rack. Start the servers with --rack",
  },
  unknown_rack: {
    code: "invalid_argument",
    text: "Cannot set the leader rack to {rack}: no broker is in that rack. Choose one of {racks}",
  },
  invalid_replica_count: {
    code: "invalid_argument",
    text: "Cannot keep {count} replicas: the number must be {usual} or {max}",
  },
  too_few_servers_for_replicas: {
    code: "not_enough_brokers",
    text:
      "Cannot keep {count} replicas: that needs {count} servers that are running and not drained, but the cluster has {servers}. Start or add the others first",
  },
  request_id_reused: {
    code: "invalid_argument",
    text:
      "Cannot apply {command}: request id {requestId} was already used for the command {earlier}",
  },
  too_many_requests: {
    code: "overloaded",
    text:
      "Cannot apply request: the limit of {max} requests with ids in {seconds} seconds was reached; try again later",
  },
  // Topics and their partitions.
  invalid_topic_name: {
    code: "invalid_topic",
    text: "Cannot create topic: a name has 1 to 249 letters, digits, dots, dashes or underscores",
  },
  topic_exists: {
    code: "topic_exists",
    text: "Cannot {action}: it already exists",
  },
  topic_missing: {
    code: "no_such_topic",
    text: "Cannot {action}: it does not exist",
  },
  named_topic_missing: {
    code: "no_such_topic",
    text: "Cannot {action}: there is no topic of that name",
  },
  fewer_partitions: {
    code: "invalid_argument",
    text: "Cannot {action}: it has {count} partitions, and partitions cannot be removed",
  },
  invalid_partition_count: {
    code: "invalid_argument",
    text: "Cannot {action}: the number of partitions must be from 1 to {max}, not {partitions}",
  },
  too_many_partitions: {
    code: "too_many_partitions",
    text: "Cannot {action}: the cluster already has {count} partitions, and its limit is {max}",
  },
  topic_holds_ids: {
    code: "invalid_argument",
    text:
      "Cannot add partitions to {topic|topic}: it holds the ids of unfinished jobs, and each of those could then start a second job. `trilog topic alter {topic|argumentWord} --partitions N` adds them once no job is unfinished and its ids have expired. Before that, if no repeated id is expected, add --accept-loss to that command",
  },
  no_broker_yet: {
    code: "unavailable",
    text: "Cannot {action}: no broker is registered yet",
  },
  too_few_brokers: {
    code: "not_enough_brokers",
    text:
      "Cannot {action}: the cluster has {servers} registered brokers, of which {running} are running; it needs {needed}, of which {neededRunning} must be running",
  },
  too_few_servers: {
    code: "not_enough_brokers",
    text:
      "Cannot {action}: the cluster has {servers} servers with brokers, of which {running} are running; it needs {needed}, of which {neededRunning} must be running",
  },
  too_few_undrained_brokers: {
    code: "not_enough_brokers",
    text:
      "Cannot {action}: the cluster has {servers} registered brokers, of which {running} are running; it needs {needed}, of which {neededRunning} must be running (drained brokers are not counted: {drained})",
  },
  too_few_undrained_servers: {
    code: "not_enough_brokers",
    text:
      "Cannot {action}: the cluster has {servers} servers with brokers, of which {running} are running; it needs {needed}, of which {neededRunning} must be running (drained brokers are not counted: {drained})",
  },
  options_changed: {
    code: "value_differs",
    text: "Cannot alter {topic|topic}: another request has changed its settings. Try again",
  },
  too_many_options: {
    code: "invalid_argument",
    text: "Cannot {action}: a topic has at most {max} settings of {characters} characters",
  },
  assignments_miscounted: {
    code: "invalid_argument",
    text: "Cannot {action}: {given} assignments are given for {count} partitions",
  },
  assignment_lacks_majority: {
    code: "invalid_argument",
    text:
      "Cannot {action}: a partition could not elect a leader without the dead brokers {brokers}",
  },
  invalid_assignment_size: {
    code: "invalid_argument",
    text: "Cannot {action}: an assignment must name 1 to {max} brokers, not {given}",
  },
  assignment_shares_server: {
    code: "invalid_argument",
    text: "Cannot {action}: the brokers {brokers} are not all on different servers",
  },
  assigned_broker_missing: {
    code: "invalid_argument",
    text: "Cannot {action}: there is no broker {broker}",
  },
  assigned_broker_invalid: {
    code: "invalid_argument",
    text: "Cannot {action}: there is no broker of that name",
  },
  assigned_broker_drained: {
    code: "invalid_argument",
    text: "Cannot {action}: broker {broker} is being drained",
  },
  partition_missing: {
    code: "no_such_partition",
    text: "Cannot {action}: the topic has {count} partitions",
  },
  targets_miscounted: {
    code: "invalid_argument",
    text:
      "Cannot {action}: give one broker for each replica ({count} in all), and name no broker twice",
  },
  target_missing: {
    code: "no_such_broker",
    text: "Cannot {action}: there is no broker {broker}",
  },
  target_invalid: {
    code: "no_such_broker",
    text: "Cannot {action}: there is no broker of that name",
  },
  target_deletes_replica: {
    code: "unavailable",
    text: "Cannot {action}: broker {broker} is still deleting its former replica",
  },
  targets_share_server: {
    code: "invalid_argument",
    text:
      "Cannot {action}: {brokers} are on one server, and a server may hold only one replica of a partition",
  },
  target_drained: {
    code: "unavailable",
    retryable: false,
    text:
      "Cannot {action}: broker {broker} is being drained (`trilog cluster drain --cancel` cancels the drain)",
  },
  target_dead: {
    code: "unavailable",
    retryable: false,
    text: "Cannot {action}: broker {broker} is dead",
  },
  already_recovered: {
    code: "invalid_argument",
    text: "Cannot recover partition {partition}: it is in epoch {epoch} already",
  },
  majority_intact: {
    code: "invalid_argument",
    text: "Cannot recover partition {partition}: a majority of its replicas is running and intact",
  },
  invalid_survivor: {
    code: "invalid_argument",
    text:
      "Cannot recover partition {partition}: the chosen broker is not running, or has no intact replica of the partition",
  },
  // Registered producers and consumers.
  producer_names_partition: {
    code: "invalid_argument",
    text: "Cannot register producer: a producer cannot be bound to one partition",
  },
  registered_partition_missing: {
    code: "no_such_partition",
    text:
      "Cannot register {kind} of {topic}: partition {partition} does not exist; the topic's partition count is {count}",
  },
  registered_for_other_topic: {
    code: "wrong_topic",
    text: "Cannot use {kind} {id} for {topic|topic}: it is registered for {registered}",
  },
  too_many_registrations: {
    code: "overloaded",
    retryable: false,
    text: "Cannot register {kind}: the limit of {count} registrations was reached",
  },
  producer_unregistered: {
    code: "no_such_producer",
    text: "Cannot {action}: it is not registered",
  },
  consumer_unregistered: {
    code: "no_such_consumer",
    text: "Cannot {action}: it is not registered",
  },
  // Restores.
  origin_too_large: {
    code: "invalid_argument",
    text: "Cannot finish the restore: the origin of {topic|topic} has too many partitions",
  },
  too_many_staged_users: {
    code: "invalid_argument",
    text:
      "Cannot finish the restore: unfinished restores may hold {max} users; abandon the others first",
  },
  restored_offsets_too_high: {
    code: "invalid_argument",
    text: "Cannot finish the restore: its offsets are too high",
  },
  restore_incomplete: {
    code: "invalid_argument",
    text:
      "Cannot finish the restore: a part of it was deleted meanwhile; run the same command again",
  },
  too_many_restored_users: {
    code: "invalid_argument",
    text: "Cannot finish the restore: the cluster would have more than {max} users",
  },
  restore_lacks_admin: {
    code: "invalid_argument",
    text: "Cannot finish the restore: none of its users administers the cluster",
  },
  restore_unfinished: {
    code: "invalid_argument",
    text:
      "Cannot open the cluster: a restore has not finished. Run it again, which opens the cluster, or delete it with `trilog cluster restore FILE --abandon`",
  },
  // Users.
  invalid_user_name: {
    code: "invalid_argument",
    text: "Cannot add user: a name has 1 to 249 letters, digits, dots, dashes or underscores",
  },
  user_exists: {
    code: "user_exists",
    text: "Cannot {action}: it already exists",
  },
  first_user_not_admin: {
    code: "invalid_argument",
    text:
      "Cannot {action}: the first user must administer the cluster (--admin), since clients that do not log in are refused from then on",
  },
  too_many_users: {
    code: "invalid_argument",
    text: "Cannot {action}: there are {max} users",
  },
  user_missing: {
    code: "no_such_user",
    text: "Cannot {action}: there is no such user",
  },
  last_admin: {
    code: "last_admin",
    text: "Cannot {action}: {subject} is the only user that administers the cluster",
  },
  too_many_grants: {
    code: "invalid_argument",
    text: "Cannot {action}: the limit is {count} grants",
  },
  grant_missing: {
    code: "invalid_argument",
    text: "Cannot {action}: the user has no {right} permission for {topics}",
  },
  inspection_of_keys: {
    code: "invalid_argument",
    text: "Cannot {action}: inspect applies only to topics. Grant consume to let a user read keys",
  },
  invalid_key_pattern: {
    code: "invalid_argument",
    text:
      "Cannot {action}: keys are named by up to 245 printable ASCII characters without spaces, optionally followed by *, such as kv:app/*",
  },
  invalid_topic_pattern: {
    code: "invalid_argument",
    text: "Cannot {action}: give one topic name, or a prefix followed by *, such as logs-*",
  },
  account_changed: {
    code: "unavailable",
    text: "Cannot apply request: the account of user {user} has changed meanwhile; try again",
  },
} as const satisfies RefusalTable;
