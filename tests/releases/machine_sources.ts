/** This module lists the state machines, each with its file below `lib`. */

import { StorePartitionMachine } from "../../lib/apps/kv/partition_machine.ts";
import { GroupMachine } from "../../lib/coordinator/machine.ts";
import { MetadataMachine } from "../../lib/manager/metadata/machine.ts";
import { PartitionMachine } from "../../lib/partition/machine.ts";

/** The state machines of the releases from feature level 3 on. */
export const MACHINES = [
  [GroupMachine, "coordinator/machine.ts"],
  [MetadataMachine, "manager/metadata/machine.ts"],
  [PartitionMachine, "partition/machine.ts"],
  [StorePartitionMachine, "apps/kv/partition_machine.ts"],
] as const;
