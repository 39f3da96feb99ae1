/**
 * PURE. Up to feature level 9, a state machine returns and stores the whole sentence of a refusal.
 * Replicas compare checksums of their responses, so these texts must never change. A refusal that
 * is added later needs no row.
 */

import type { ActionName } from "../actions.ts";
import type { RefusalSubcode } from "../catalog.ts";

export const STORED_ACTIONS: Readonly<Partial<Record<ActionName, string>>> = {
  create_topic: "create topic {subject}",
  alter_topic: "alter topic {subject}",
  delete_topic: "delete topic {subject}",
  move_partition: "move partition {subject}",
  recover_partition: "recover partition {subject}",
  drain_broker: "drain broker {subject}",
  remove_broker: "remove broker {subject}",
  register_producer: "register producer",
  register_consumer: "register consumer",
  use_producer: "use producer {subject}",
  use_consumer: "use consumer {subject}",
  delete_producer: "delete producer {subject}",
  delete_consumer: "delete consumer {subject}",
  add_user: "add user {subject}",
  remove_user: "remove user {subject}",
  change_password: "change password of user {subject}",
  grant: "grant rights to user {subject}",
  revoke: "revoke rights of user {subject}",
  leave_group: "leave group {subject}",
  release_partitions: "release partitions of group {subject}",
  reset_group: "reset group {subject}",
  delete_group: "delete group {subject}",
};

export const STORED_TEXTS: Readonly<Partial<Record<RefusalSubcode, string>>> = {
  // Managers.
  no_backup_routine:
    "Cannot take a routine backup: this cluster expects no backups. If it replaces a lost cluster, restore that first. Otherwise run `trilog cluster backups --every 15m`",
  no_routine_backup:
    "Cannot record a stored backup: `trilog cluster backup --routine` has taken none of this cluster",
  other_cluster: "Cannot initialise cluster {given}: it is cluster {stored} already",
  identity_removed:
    "Cannot register broker {broker}: identity {identity} was removed from the cluster. With an empty data directory it returns as a new one",
  identity_replaced:
    "Cannot register broker {broker}: identity {identity} was replaced by {successor}",
  identity_of_other_broker:
    "Cannot register broker {broker}: its data directory belongs to broker {owner}",
  broker_missing: "Cannot {action}: there is none of that name",
  too_few_servers_to_drain:
    "Cannot drain broker {broker}: {needed} replicas need {needed} other running servers, but the cluster has {running}. Start or add a server, or run `trilog cluster replicas {usual}`",
  too_few_brokers_to_drain:
    "Cannot drain broker {broker}: other brokers alive: {running}; {needed} are needed for the replicas of a partition",
  too_few_servers_remain:
    "Cannot remove broker {broker}: {count} replicas need {count} servers, and {remaining} would remain. Add a server, or run `trilog cluster replicas {usual}`",
  broker_holds_replicas:
    "Cannot remove broker {broker}: it holds {replicas} replicas, drain it first",
  dead_broker_holds_replicas:
    "Cannot remove broker {broker}: it holds {replicas} replicas, they have to be replaced first",
  broker_deletes_replicas:
    "Cannot remove broker {broker}: it is still deleting {deleting} former replicas",
  no_racks:
    "Cannot set the leader rack to {rack}: no broker has a rack. Start the servers with --rack",
  unknown_rack:
    "Cannot set the leader rack to {rack}: no broker is in that rack. Choose one of {racks}",
  invalid_replica_count: "Cannot keep {count} replicas: the number must be {usual} or {max}",
  too_few_servers_for_replicas:
    "Cannot keep {count} replicas: that needs {count} servers that are running and not drained, but the cluster has {servers}. Start or add the others first",
  request_id_reused: "Cannot apply {command}: request {requestId} was used for {earlier}",
  too_many_requests:
    "Cannot apply request: {max} were taken within {seconds} seconds and must be remembered",
  invalid_topic_name:
    "Cannot create topic: a name has 1 to 249 letters, digits, dots, dashes or underscores",
  topic_exists: "Cannot {action}: it exists",
  topic_missing: "Cannot {action}: there is none of that name",
  named_topic_missing: "Cannot {action}: there is no topic of that name",
  fewer_partitions: "Cannot {action}: it has {count} partitions, which cannot become fewer",
  invalid_partition_count: "Cannot {action}: {partitions} partitions are not from 1 to {max}",
  too_many_partitions: "Cannot {action}: the cluster has {count} partitions and may have {max}",
  topic_holds_ids:
    "Cannot add partitions to topic {topic}: it holds the ids of a workflow's jobs, and each of those could then start a second job. When no repeated id is expected, run `trilog topic alter {topic|argumentWord} --hold-ids off`, add the partitions, and run `trilog topic alter {topic|argumentWord} --hold-ids on`",
  no_broker_yet: "Cannot {action}: no broker is registered yet",
  too_few_brokers:
    "Cannot {action}: registered brokers: {servers}, alive: {running}; {needed} and {neededRunning} are needed",
  too_few_servers:
    "Cannot {action}: servers with brokers: {servers}, alive: {running}; {needed} and {neededRunning} are needed",
  too_few_undrained_brokers:
    "Cannot {action}: registered brokers: {servers}, alive: {running}; {needed} and {neededRunning} are needed (not counted, since they are drained: {drained})",
  too_few_undrained_servers:
    "Cannot {action}: servers with brokers: {servers}, alive: {running}; {needed} and {neededRunning} are needed (not counted, since they are drained: {drained})",
  options_changed:
    "Cannot alter topic {topic}: another request has changed its settings. Try again",
  too_many_options:
    "Cannot {action}: a topic has at most {max} settings of {characters} characters",
  assignments_miscounted: "Cannot {action}: {given} assignments are given for {count} partitions",
  assignment_lacks_majority:
    "Cannot {action}: a partition could not elect a leader without the dead brokers {brokers}",
  invalid_assignment_size:
    "Cannot {action}: an assignment must name 1 to {max} brokers, not {given}",
  assignment_shares_server:
    "Cannot {action}: the brokers {brokers} are not all on different servers",
  assigned_broker_missing: "Cannot {action}: there is no broker {broker}",
  assigned_broker_invalid: "Cannot {action}: there is no broker of that name",
  assigned_broker_drained: "Cannot {action}: broker {broker} is being drained",
  partition_missing: "Cannot {action}: the topic has {count} partitions",
  targets_miscounted: "Cannot {action}: {count} different brokers are needed",
  target_missing: "Cannot {action}: there is no broker {broker}",
  target_invalid: "Cannot {action}: there is no broker of that name",
  target_deletes_replica: "Cannot {action}: broker {broker} is still deleting its former replica",
  targets_share_server:
    "Cannot {action}: {brokers} are on one server, which may have one copy only",
  target_drained:
    "Cannot {action}: broker {broker} is being drained (cluster drain --cancel ends that)",
  target_dead: "Cannot {action}: broker {broker} is dead",
  already_recovered: "Cannot recover partition {partition}: it is in epoch {epoch} already",
  majority_intact:
    "Cannot recover partition {partition}: a majority of its replicas is alive and sound",
  invalid_survivor:
    "Cannot recover partition {partition}: the survivor is not a living broker with a sound replica of it",
  producer_names_partition: "Cannot register producer: it names a partition",
  registered_partition_missing:
    "Cannot register {kind} of {topic}: there are {count} partitions and no partition {partition}",
  registered_for_other_topic:
    "Cannot use {kind} {id} for topic {topic}: it is registered for {registered}",
  too_many_registrations: "Cannot register {kind}: there are {count} in use, which is the limit",
  producer_unregistered: "Cannot {action}: it is not registered",
  consumer_unregistered: "Cannot {action}: it is not registered",
  origin_too_large:
    "Cannot finish the restore: the origin of topic {topic} has too many partitions",
  too_many_staged_users:
    "Cannot finish the restore: unfinished restores may hold {max} users; abandon the others first",
  restored_offsets_too_high: "Cannot finish the restore: its offsets are too high",
  restore_incomplete:
    "Cannot finish the restore: a part of it was deleted meanwhile; run the same command again",
  too_many_restored_users:
    "Cannot finish the restore: the cluster would have more than {max} users",
  restore_lacks_admin: "Cannot finish the restore: none of its users administers the cluster",
  restore_unfinished:
    "Cannot open the cluster: a restore has not finished. Run it again, which opens the cluster, or delete it with `trilog cluster restore FILE --abandon`",
  invalid_user_name:
    "Cannot add user: a name has 1 to 249 letters, digits, dots, dashes or underscores",
  user_exists: "Cannot {action}: it exists",
  first_user_not_admin:
    "Cannot {action}: the first user must administer the cluster (--admin), since clients that do not log in are refused from then on",
  too_many_users: "Cannot {action}: there are {max} users",
  user_missing: "Cannot {action}: there is no such user",
  last_admin: "Cannot {action}: {subject} is the only user that administers the cluster",
  too_many_grants: "Cannot {action}: it has {count}",
  grant_missing: "Cannot {action}: it has no right {right} for {topics}",
  inspection_of_keys:
    "Cannot {action}: inspect applies only to topics. Grant consume to let a user read keys",
  invalid_key_pattern:
    "Cannot {action}: keys are named by up to 245 printable ASCII characters without spaces, optionally followed by *, such as kv:app/*",
  invalid_topic_pattern:
    "Cannot {action}: topics are named by one name, or by a beginning and *, such as logs-*",
  account_changed:
    "Cannot apply request: the account of user {user} has changed meanwhile; try again",
  // Coordinators.
  group_moved: "Cannot change group: its home coordinates it from now on",
  group_missing: "Cannot {action}: there is no such group",
  group_has_members: "Cannot {action}: it has {count} active member{count|s}",
  cluster_has_too_many_groups:
    "Cannot create group {group}: the cluster has {max} groups; delete one first",
  too_many_groups: "Cannot create group {group}: its home has {max} groups; delete one first",
  instance_in_use:
    "Cannot join group {group}: member {member} still uses instance {instance}; stop that process first",
  group_is_classic: "Cannot join group {group}: Kafka clients use it",
  group_is_native: "Cannot form Kafka group {group}: trilog's own clients consume in it",
  other_strategy: "Cannot join group {group}: its members divide partitions by {strategy}",
  too_many_members: "Cannot join group {group}: it has {count} members",
  group_too_large:
    "Cannot join group {group}: it would have {partitions} partitions, more than {max}",
  groups_too_large:
    "Cannot join group {group}: all groups together would consume {sum} partitions, more than {max}",
  invalid_topic_count: "Cannot join group {group}: a member subscribes to {min} to {max} topics",
  subscription_too_large:
    "Cannot join group {group}: the names of a member's topics exceed {maxBytes} bytes",
  invalid_session_timeout:
    "Cannot join group {group}: a session timeout is from {minMs} to {maxMs} milliseconds",
  subscribed_topic_missing: "Cannot join group {group}: there is no topic {topic}",
  assignor_not_replaceable:
    "Cannot join group {group}: its members use Kafka's classic protocol with an assignor that the coordinator cannot replace; stop them first, or use another group",
  member_id_too_long:
    "Cannot join group {group}: the id or the instance id of a member is too long; stop that member first",
  group_is_assigning:
    "Cannot join group {group}: its members are assigning the partitions; try again",
  no_room_to_assign:
    "Cannot join group {group}: the coordinator has no room to assign its {partitions} partitions",
  partition_reassigned:
    "Cannot go on as {member} of group {group} in generation {generation}: {owner} has the partition in generation {ownerGeneration}",
  member_left: "Cannot commit offsets of group {group}: {member} is no longer a member",
  no_open_transaction:
    "Cannot end transaction of {id}: nothing takes part in one, or it has ended otherwise",
  transactional_id_missing:
    "Cannot go on as {id}: the id is not known, or was not used for a long time: begin anew",
  too_many_transactions:
    "Cannot begin transactions under another id: {max} others of its home have open transactions",
  stale_ticket:
    "Cannot continue as {id}: the request may belong to an earlier transaction; send it again",
  stale_offsets_ticket:
    "Cannot continue as producer {producer}: the request may belong to an earlier transaction; send it again",
  transactional_id_fenced:
    "Cannot go on as {id}: epoch {epoch} is over: another program has taken the id, or its transaction was open for too long and was aborted",
  transaction_not_closed: "Cannot go on as {id}: its last transaction is not closed everywhere yet",
  offsets_after_transaction:
    "Cannot keep offsets of a producer: its transaction has ended meanwhile",
  too_many_schedules:
    "Cannot set schedule {name}: the topics of its coordinator have {max|grouped} schedules, which is the limit. Delete schedules, or use delayed jobs",
  // Partitions.
  extra_bytes: "Cannot append batch: bytes follow it",
  invalid_batch_with_id:
    "Cannot append batch: a batch with an id must hold one message, outside any transaction or sequence",
  ids_miscounted: "Cannot append batch: each message must have one id",
  ids_conflict: "Cannot append batch: it conflicts with a concurrent request. Try again",
  too_many_ids:
    "Cannot enqueue job: its partition remembers {max|grouped} job ids, which is the limit. Wait until ids expire, keep ids for a shorter time, or use more partitions",
  too_many_held_ids:
    "Cannot enqueue job: its partition remembers {max|grouped} job ids, which is the limit. Most belong to unfinished jobs. Finish or cancel some, or use more partitions",
  producer_epoch_ended:
    "Cannot append batch of producer {producer}: epoch {epoch} was followed by epoch {current}",
  transaction_epoch_ended:
    "Cannot append batch of producer {producer}: epoch {epoch} has ended, epoch {current} goes on",
  too_many_producers:
    "Cannot append batch of producer {producer}: the partition remembers {max} producers that sent something within {minutes} minutes",
  earlier_batch_missing:
    "Cannot append batch of producer {producer}: a batch before sequence {sequence} may be missing; send the oldest unacknowledged batch again",
  unexpected_sequence:
    "Cannot append batch of producer {producer}: sequence {sequence} instead of {expected}",
  too_many_appends:
    "Cannot append message: the partition took {max} requests within {seconds} seconds and must remember them",
  trim_beyond_log: "Cannot trim partition to entry {index}: the log has only come to {last}",
  trim_after_compaction:
    "Cannot trim partition to entry {index}: its first messages lie behind others by now",
  deletion_beyond_end: "Cannot delete messages of partition before {offset}: it ends at {end}",
  boundaries_changed:
    "Cannot compact offsets {from} to {to} of partition: batches there begin or end elsewhere by now",
  invalid_advance: "Cannot advance partition to offset {offset}: it ends at {end}",
  restore_overtaken:
    "Cannot restore offset {offset} of partition: it ends at {end}, and others have written to it",
  restore_among_other_messages:
    "Cannot restore partition: it has messages that are not from the backup. Abandon the restore and repeat it",
  restore_ahead: "Cannot restore offset {offset} of partition: it ends at {end}",
  restore_misplaced: "Cannot restore offset {offset} of partition: it ends at {end}",
  invalid_ages:
    "Cannot restore the ages of messages: they do not match the partition. Restore without --keep-ages",
  too_many_pins: "Cannot pin partition: {max} other backups have pinned it",
  too_many_readers: "Cannot claim partition for group {group}: {count} groups have an offset in it",
  commit_beyond_end: "Cannot commit offset {offset}: the partition ends at {end}",
  partition_unclaimed:
    "Cannot use partition for group {group} as {member} in generation {generation}: no member claimed it",
  partition_claimed:
    "Cannot use partition for group {group} as {member} in generation {generation}: it was claimed by {owner} in generation {ownerGeneration}",
  too_many_consumers: "Cannot consume as consumer {consumer}: too many consumers are registered",
  stale_turn:
    "Cannot consume as consumer {consumer}: the request is for turn {turn} and {taken} were taken",
};
