/** This module defines the systems that the mix runs. All but `mix` itself narrow its choices. */

import { separate } from "./cluster_plan.ts";
import type { Selection } from "./generator.ts";
import { LOCK_FAULT_KINDS } from "./workloads/locks/mod.ts";

export const PRESETS: Readonly<Record<string, Selection>> = {
  mix: {},
  locks: {
    workloads: () => ["locks"],
    shape: () => separate(1, 3),
    candidates: LOCK_FAULT_KINDS,
    loadMs: 12_000,
  },
};
