/** This module groups the commands by purpose, for `trilog --help` and the reference. */

import type { CommandPurposes } from "../../lib/terminal/help.ts";

export const COMMAND_PURPOSES: CommandPurposes = {
  "Run servers": ["server", "up", "manager", "broker", "atm"],
  "Send and read messages": ["topic", "produce", "consume", "group", "mirror"],
  "Run background jobs": ["work", "job", "schedule"],
  "Use the key-value store": ["kv", "lock"],
  "Operate a cluster": ["cluster", "explain", "why", "verify", "inspect", "recover", "raft"],
  "Control access": ["token", "tls", "user", "grant", "revoke", "whoami"],
  "Test and measure": ["bench", "chaos", "check", "sim"],
  "Learn and teach Raft": ["lab", "grade"],
  "Other commands": ["completions", "licences"],
};
