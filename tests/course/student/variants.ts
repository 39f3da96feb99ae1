/** This module lists correct implementations, which must pass every assignment except `rules`. */

import {
  type Implementation,
  referenceImplementation,
} from "../../../lib/course/scenarios/implementation.ts";
import { serviceWith } from "./student_kv.ts";
import { makeWith } from "./student_raft.ts";

/** The switches of `student_raft.ts` for each variant. */
export const VARIANT_SWITCHES: Readonly<Record<string, readonly string[]>> = {
  "plain": [],
  "pre-vote": ["pre_vote", "check_quorum"],
  "no-ops": ["no_ops"],
  "binary-messages": ["binary_messages"],
  "small-batches": ["small_batches", "snapshot_chunks"],
  "json-arrays": ["json_arrays"],
  "asynchronous": ["asynchronous_handlers", "one_request_in_flight"],
  "empty-heartbeats": ["empty_heartbeats", "repairs_only_with_entries"],
  "check-quorum": ["check_quorum", "patient_leader"],
  "short-timeouts": ["short_timeouts"],
};

export const VARIANTS: Readonly<Record<string, Implementation>> = {
  ...Object.fromEntries(
    Object.entries(VARIANT_SWITCHES).map(([name, switches]) => [name, {
      make: makeWith(switches),
      // The variants run under the student's service and the reference service in turn.
      KvServer: switches.length === 1 ? referenceImplementation.KvServer : serviceWith([]),
    }]),
  ),
  "trilog": referenceImplementation,
};
