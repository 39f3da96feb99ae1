/**
 * PURE. A phrase is a part of a message whose words depend on the reader. A command advises a flag
 * where a library advises an option, and a queue object says "queue" where a server says "group".
 * Phrases are sent between releases, so their kinds and fields never change.
 */

/** The fields of each kind of phrase. The comments give the words that servers and commands use. */
export const PHRASE_FIELDS = {
  /** `(TLS needs --tls-ca)` */
  tls_needed: [],
  /** `(remove --tls-ca)` */
  tls_unwanted: [],
  /** `there is no --tls-cert` */
  tls_unconfigured: [],
  /** `--tls-cert` */
  tls_setting: [],
  /** `--peers` */
  peers_setting: [],
  /** `--peers`, after "this node's". */
  own_peers: [],
  /** `--peers`, after "its". */
  peers_of_other_node: [],
  /** `a different --id` */
  different_name: [],
  /** `Start it with --id NAME` */
  use_stored_name: ["name"],
  /** The whole refusal of a data directory whose feature level is too high. */
  stored_level_too_high: ["name", "level"],
  /** `, or restart them without --max-level` */
  lift_level_limit: [],
  /** `add NAME`, `remove NAME` or `replace NAME with NAME`, as the action that has failed. */
  member_change: [],
  /** `add NAME=ADDRESS first` */
  add_member_first: ["name", "address"],
  /** `replace NAME with NAME=ADDRESS` */
  replace_member: ["name", "address"],
  /** `it may also have to be added again` */
  add_member_again: [],
  /** A flag in parentheses, after a text that has already named the option. */
  flag_of_option: [],
  /** `add --accept-loss` */
  accept_loss: [],
  /** `run trilog topic alter TOPIC --retention-time 0` */
  lift_retention: ["topic"],
  /** `trilog topic alter TOPIC --max-message-bytes SIZE` */
  raise_message_limit: ["topic"],
  /** `trilog group dead GROUP --drop` */
  drop_dead_jobs: ["group"],
  /** `trilog topic create TOPIC, and for a queue add --until-done` */
  create_topic: ["topic"],
  /** `group NAME` or `work group NAME` */
  group: ["name"],
  /** `Group NAME`, at the start of a sentence. */
  leading_group: ["name"],
  /** `group`, after an article. It is the group that the request is about. */
  this_group: [],
  /** `topic NAME` */
  topic: ["name"],
  /** `TOPIC/NUMBER`, as the thing that an action has failed on. */
  partition: [],
  /** `complete request in time` */
  complete_in_time: [],
  /** `request`, in `Cannot determine the outcome of request`. */
  this_request: [],
  /** ` for 14 s`, which says how long a condition has lasted. */
  duration: [],
} as const;

export type PhraseKind = keyof typeof PHRASE_FIELDS;

export type FieldsOf<Kind extends PhraseKind> = Readonly<
  Record<typeof PHRASE_FIELDS[Kind][number], string>
>;

export interface Phrase {
  readonly kind: PhraseKind;
  /** The words for a reader who has none of its own for this kind. */
  readonly text: string;
  readonly fields: Readonly<Record<string, string>>;
}

/** A front end's own words for some kinds of phrase. Returning null keeps the phrase's words. */
export type Wording = { readonly [Kind in PhraseKind]?: (fields: FieldsOf<Kind>) => string | null };
