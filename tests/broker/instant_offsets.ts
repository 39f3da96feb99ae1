/**
 * Stands in for the coordinators, which keep committed offsets in the same tables as a partition of
 * feature level 1 does. Commands are therefore applied to the test's own partition.
 */

import { ownerFields } from "../../lib/broker/links/offset_owners.ts";
import { encodeCommand } from "../../lib/partition/commands.ts";
import { lookUpOffset } from "../../lib/partition/offsets/offset_tables.ts";

export const instantOffsets = {
  async change({ replica }, command) {
    const stored = command.kind === "keep_offset" ? { ...command, leaderEpoch: null } : command;
    return (await replica.propose(encodeCommand(stored))).response;
  },

  lookUp({ machine }, owner) {
    const { kept, ...fields } = lookUpOffset(machine.unmigratedOffsetTables, ownerFields(owner));
    return Promise.resolve({ kept: kept && { ...kept, undecided: false }, ...fields });
  },
};
