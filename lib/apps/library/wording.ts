/** PURE. A program has options and methods where a server has flags and commands. */

import type { Wording } from "../../base/text/phrases.ts";

/** These words have no quotation marks, because they may land in a quoted field of a log line. */
export const PROGRAM_WORDING: Wording = {
  tls_needed: () => "(if it uses TLS, this member needs the option tls too)",
  tls_unwanted: () => "(give the option tls to all members, or to none)",
  tls_unconfigured: () => "this member lacks the option tls",
  tls_setting: () => "the option tls",
  peers_setting: () => "the option peers",
  peers_of_other_node: () => "peers",
  own_peers: () => "option peers",
  different_name: () => "another one",
  use_stored_name: ({ name }) => `Set the option name to ${name}`,
  stored_level_too_high: ({ name, level }) =>
    `Cannot start node ${name}: its data directory is already at feature level ${level}. ` +
    "Start a newer trilog",
  lift_level_limit: () => "",
  add_member_first: ({ name, address }) =>
    `first call addMember for ${name} at ${address} on a member`,
  replace_member: ({ name, address }) =>
    `call removeMember for ${name} and then addMember with ${address}`,
  add_member_again: () => "also call addMember on another member",
};
