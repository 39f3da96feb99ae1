/**
 * Large values are uploaded and read in pieces. The transfers of one worker take turns, and a piece is
 * as large as the link carries in a short time, so the renewal of a lease never waits long behind one.
 */

import { utf8, utf8Length } from "../../base/encoding/bytes.ts";
import { KeyedMutex } from "../../base/async/keyed_mutex.ts";
import { isCausedByClosedClient, toTrilogError, TrilogError } from "../../base/errors.ts";
import { visible } from "../../base/text/visible.ts";
import { sleep } from "../../base/time/clock.ts";
import {
  type Delivery,
  MAX_STEP_VALUE_BYTES,
  MAX_VALUE_PIECE_BYTES,
  type NamedLargeValue,
  type PinnedAddress,
  readValuesMethod,
  type StepRequest,
  type StepResponse,
  uploadValueMethod,
  VALUE_CHUNK_BYTES,
} from "../../protocol/mod.ts";
import type { PartitionRequests } from "../connection/access.ts";
import { callCoordinatorOf } from "../connection/coordinators.ts";

const REQUEST_TIMEOUT_MS = 15_000;
const RETRY_DELAY_MS = 100;
const DEFAULT_PIECE_MS = 1_000;
/** A request for a piece names at most this many values. */
const MAX_NAMED_VALUES = 256;

/** The job whose values are transferred. */
export interface TransferredJob {
  /** A worker names its delivery, and others the job's address. */
  readonly job: Delivery | PinnedAddress;
  /** With this function, a request is repeated during an outage until it returns true. */
  readonly isAbandoned?: () => boolean;
}

/** The JSON text of the values that were read, by the names of their steps. */
export interface ReadValues {
  readonly texts: Map<string, string>;
  /** Why the read has ended early, and at which value. The transfer may have been abandoned too. */
  readonly stop: { readonly status: "unknown" | "lost"; readonly name: string } | null;
}

export function isTransient(error: TrilogError): boolean {
  return !isCausedByClosedClient(error) && (error.retryable || error.code === "unavailable");
}

/** Returns whether the value of a step is too large for the step's own request. */
export function needsUpload({ kind, value }: Pick<StepRequest, "kind" | "value">): boolean {
  return kind === "step" && value !== null && 3 * value.length > MAX_STEP_VALUE_BYTES &&
    utf8Length(value) > MAX_STEP_VALUE_BYTES;
}

export function lostValueError(name: string): TrilogError {
  const reason = "the servers have lost it, for example in an unclean recovery or because a " +
    "server was started on a copy of its data. The step is not run again. To start the job from " +
    "the beginning, use trilog job rerun. If its handler has called job.restart, add a new job " +
    "instead";
  return new TrilogError("value_lost", `Cannot read the value of step ${visible(name)}: ${reason}`);
}

export class ValueTransfers {
  /** The time that one piece may take. */
  pieceMs = DEFAULT_PIECE_MS;
  private pieceBytes = VALUE_CHUNK_BYTES;
  private readonly turns = new KeyedMutex<"piece">(Infinity);

  constructor(
    private readonly access: Pick<PartitionRequests, "partitionRequest" | "clock">,
    private readonly group: string,
  ) {}

  /** Uploads the value of a step under an id, and then passes the step without it to `store`. */
  async storeUploaded(
    owner: TransferredJob & { readonly job: Delivery },
    request: StepRequest,
    id: string,
    store: (request: StepRequest) => Promise<StepResponse>,
  ): Promise<StepResponse> {
    for (;;) {
      const response = await store(await this.uploaded(owner, request, id));
      // The coordinator has changed since the last piece.
      if (response.error?.code !== "upload_needed") return response;
    }
  }

  /** Uploads the value of a step under an id, and returns the request that names that upload. */
  async uploaded(
    owner: TransferredJob & { readonly job: Delivery },
    request: StepRequest,
    id: string,
  ): Promise<StepRequest> {
    const text = utf8(request.value!);
    const upload = { id, bytes: text.length };
    await this.upload(owner, { name: request.name, ...upload }, text);
    return { ...request, value: null, upload };
  }

  /** Resolves when the coordinator has the value or does not want it, or the job is abandoned. */
  private async upload(
    owner: TransferredJob & { readonly job: Delivery },
    value: NamedLargeValue,
    text: Uint8Array,
  ): Promise<void> {
    const { access, group } = this;
    for (let from: number | null = 0; from !== null && from < text.length;) {
      const at: number = from;
      const response = await this.transfer(owner, async (maxBytes) => {
        const piece = text.subarray(at, at + maxBytes);
        const request = { group, job: owner.job, value, from: at, piece };
        const { next } = await callCoordinatorOf(
          access,
          group,
          uploadValueMethod,
          request,
          REQUEST_TIMEOUT_MS,
        );
        return { next, piece };
      });
      from = response?.next ?? null;
    }
  }

  async read(owner: TransferredJob, values: readonly NamedLargeValue[]): Promise<ReadValues> {
    const { access, group } = this;
    const [job, address] = "delivery" in owner.job ? [owner.job, null] : [null, owner.job];
    const texts = new Map<string, string>();
    // A piece may end within a character, so each value is decoded when it is complete.
    let [index, from, bytes] = [0, 0, new Uint8Array(values[0]?.bytes ?? 0)];
    while (index < values.length) {
      const response = await this.transfer(owner, (maxBytes) => {
        const named = values.slice(index, index + MAX_NAMED_VALUES);
        const request = { group, job, address, values: named, from, maxBytes };
        return callCoordinatorOf(access, group, readValuesMethod, request, REQUEST_TIMEOUT_MS);
      });
      if (response?.status !== "read") {
        return { texts, stop: { status: response?.status ?? "unknown", name: values[index].name } };
      }
      for (let { piece } = response; piece.length > 0 && index < values.length;) {
        const part = piece.subarray(0, bytes.length - from);
        bytes.set(part, from);
        from += part.length;
        piece = piece.subarray(part.length);
        if (from < bytes.length) continue;
        texts.set(values[index].name, new TextDecoder().decode(bytes));
        index += 1;
        [from, bytes] = [0, new Uint8Array(values[index]?.bytes ?? 0)];
      }
    }
    return { texts, stop: null };
  }

  /** Restarts a job's timeout at its coordinator, as a piece does, but does not wait for a turn. */
  async restartTimeout(job: Delivery): Promise<void> {
    const { access, group } = this;
    const request = { group, job, address: null, values: [], from: 0, maxBytes: 0 };
    await callCoordinatorOf(access, group, readValuesMethod, request, REQUEST_TIMEOUT_MS);
  }

  /** Transfers one piece when its turn has come. Returns null if its job has been abandoned. */
  private async transfer<Result extends { readonly piece: Uint8Array }>(
    { isAbandoned }: TransferredJob,
    send: (maxBytes: number) => Promise<Result>,
  ): Promise<Result | null> {
    while (!isAbandoned?.()) {
      try {
        return await this.turns.run("piece", () => this.timed(send));
      } catch (thrown) {
        if (isAbandoned === undefined || !isTransient(toTrilogError(thrown))) throw thrown;
        await sleep(this.access.clock, RETRY_DELAY_MS);
      }
    }
    return null;
  }

  private async timed<Result extends { readonly piece: Uint8Array }>(
    send: (maxBytes: number) => Promise<Result>,
  ): Promise<Result> {
    const { pieceBytes, access: { clock } } = this;
    const startMs = clock.monotonicMs();
    this.pieceBytes = Math.max(VALUE_CHUNK_BYTES, pieceBytes / 2);
    const result = await send(pieceBytes);
    const elapsedMs = clock.monotonicMs() - startMs;
    if (elapsedMs > this.pieceMs) return result;
    // The short piece at the end of a value does not show that the link would carry a larger one.
    const mayGrow = 2 * elapsedMs <= this.pieceMs && 2 * result.piece.length > pieceBytes;
    this.pieceBytes = mayGrow ? Math.min(MAX_VALUE_PIECE_BYTES, 2 * pieceBytes) : pieceBytes;
    return result;
  }
}
