/** PURE. Several commands share some refusals, whose field `action` then says what has failed. */

/** The words that follow "Cannot". */
export const ACTIONS = {
  create_topic: "create {subject|topic}",
  alter_topic: "alter {subject|topic}",
  delete_topic: "delete {subject|topic}",
  add_partitions: "add partitions to {subject}",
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
  read_key: "read the key of user {subject}",
  grant: "grant permissions to user {subject}",
  revoke: "revoke permissions of user {subject}",
  leave_group: "leave {subject|group}",
  release_partitions: "release partitions of {subject|group}",
  describe_group: "describe {subject|group}",
  reset_group: "reset {subject|group}",
  delete_group: "delete {subject|group}",
} as const;

export type ActionName = keyof typeof ACTIONS;

export interface Action {
  readonly action: ActionName;
  /** The name or id of the thing that is acted on. It is null if the name is not fit to print. */
  readonly subject: string | number | null;
}
