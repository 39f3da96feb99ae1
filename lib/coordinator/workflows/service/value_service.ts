/** These handlers receive and return the pieces of large values. */

import { sentenceOf, toTrilogError, TrilogError } from "../../../base/errors.ts";
import {
  type Delivery,
  problemOfStepName,
  readValuesMethod,
  type RequestOf,
  uploadValueMethod,
  type ValuePiece,
  type ValueReference,
} from "../../../protocol/mod.ts";
import {
  type GroupCall,
  groupHandler,
  type JobServiceOptions,
} from "../../jobs/service/group_call.ts";
import type { SharePartition } from "../../jobs/table/work_group.ts";
import { hasSteps, ownerOfAddress } from "../step_context.ts";
import { readPiece } from "../values/value_reads.ts";
import { sentence } from "../../../base/text/sentence.ts";

type ReadRequest = RequestOf<typeof readValuesMethod>;

const NO_BYTES = new Uint8Array();

export function serveValues(options: JobServiceOptions): void {
  const handle = groupHandler(options);
  const restartTimeout = ({ coordinator }: GroupCall, job: Delivery) =>
    coordinator.steps.restartTimeout(job);
  handle(uploadValueMethod, async (group, upload) => {
    const { machine } = group.partition;
    const { values } = group.coordinator.steps;
    const owner = ownerOfDelivery(group, upload.job);
    if (!owner || !hasSteps(machine, group.name) || problemOfStepName(upload.value.name) !== null) {
      return { next: null };
    }
    await group.coordinator.started.admission(group.name, [upload.job]);
    restartTimeout(group, upload.job);
    return { next: await values.receive(upload).catch(throwAsTransient) };
  });
  handle(readValuesMethod, async (group, request) => {
    // A leader that has been deposed may lack the value, or take it for lost after its job has ended.
    await group.coordinator.confirmLeadership();
    if (request.job && ownerOfDelivery(group, request.job)) restartTimeout(group, request.job);
    return await readValues(group, request);
  });
}

/** Throws unless the caller may consume the job's topic. */
function ownerOfDelivery(group: GroupCall, job: Delivery): SharePartition | undefined {
  const owner = group.partition.machine.sharePartition(job.sharePartition);
  if (owner?.group !== group.name) return void group.requireToConsume();
  group.permissions.requireConsume([owner.topic]);
  return owner;
}

async function readValues(group: GroupCall, request: ReadRequest): Promise<ValuePiece> {
  const { from, maxBytes } = request;
  const references = referencesOf(group, request);
  if (references.length === 0) return { status: "unknown", piece: NO_BYTES };
  if (from >= references[0].bytes) {
    const reason = `it has only ${references[0].bytes} bytes`;
    throw new TrilogError("invalid_argument", `Cannot read the value from ${from}: ${reason}`);
  }
  const { transport } = group.coordinator.steps.values;
  const piece = await readPiece(transport, references, from, maxBytes).catch(throwAsTransient);
  if (piece.length === 0) await group.coordinator.confirmLeadership();
  // The job may have ended during the read, and the caller may have lost its permission.
  if (referencesOf(group, request).length === 0) return { status: "unknown", piece: NO_BYTES };
  return { status: piece.length > 0 ? "read" : "lost", piece };
}

/** Returns the references to the requested values, up to the first one that the job does not have. */
function referencesOf(group: GroupCall, { job, address, values }: ReadRequest): ValueReference[] {
  const { machine } = group.partition;
  // Whoever may see a timeline may see its values.
  if (job === null) group.current();
  const owner = job
    ? ownerOfDelivery(group, job)
    : address && ownerOfAddress(machine, group.name, address);
  const record = owner && machine.records.get(owner.number, (job ?? address)!.offset);
  const stored = new Map(record?.steps.map(({ name, largeValue }) => [name, largeValue]));
  const references: ValueReference[] = [];
  for (const { name, id, bytes } of values) {
    const reference = stored.get(name);
    if (reference?.id !== id || reference.bytes !== bytes) break;
    references.push(reference);
  }
  return references;
}

/**
 * An error of the value partition must not pass for one of the coordinator, or the caller would look
 * for another leader. Workers repeat a request after these two codes, and keep their leases.
 */
export function throwAsTransient(thrown: unknown): never {
  const error = toTrilogError(thrown);
  if (error.code === "invalid_argument" || error.code === "disk_full") throw error;
  const message = sentence`Cannot reach the large values of the job: ${sentenceOf(error)}`;
  throw new TrilogError("unavailable", message, { cause: error });
}
