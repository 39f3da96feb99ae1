/**
 * This module has clients of the key-value store and the bank that record their operations in a
 * *history*, which the linearizability checker (`trilog check`) reads. They record the invocation
 * before sending a request, and the outcome after the response.
 *
 * The checker compares the history with a *model*, which is a sequential specification of the
 * application. Commands that the models do not support (listings, account histories and membership
 * changes) are not recorded. A command with a user-supplied request id may be a duplicate of an
 * earlier one, so its outcome is recorded as unknown.
 */

import { textOf } from "../../base/encoding/bytes.ts";
import type { ErrorCode } from "../../base/errors.ts";
import { formatCents } from "../../apps/bank/amounts.ts";
import type { Request as AtmRequest } from "../../apps/bank/application.ts";
import { AtmClient, type BankOutcome } from "../../apps/bank/client.ts";
import type { Request as KvRequest } from "../../apps/kv/application.ts";
import { KvClient, type KvClientOptions, type KvOutcome } from "../../apps/kv/client.ts";
import type { AppClientOptions } from "../../apps/replicated_app/client.ts";
import type { CommonRequest } from "../../apps/replicated_app/common.ts";
import type { Value } from "../../apps/history/values.ts";
import type { RecordFile } from "./deno_record_file.ts";

/**
 * An operation as the checker's model represents it. As in Jepsen, `f` is the name of the
 * operation.
 */
interface Recordable {
  readonly f: string;
  readonly key?: string;
  readonly value?: Value;
}

type DefiniteOutcome = { readonly type: "ok"; readonly value: Value } | {
  readonly type: "fail";
  /** The error code, or null if the comparison of a compare-and-set failed. */
  readonly error: string | null;
};

/** One client in a history. It has at most one operation in flight. */
class RecordedClient {
  private name: string;

  constructor(private readonly file: RecordFile) {
    this.name = file.newClient();
  }

  /**
   * Runs and records an operation. Nothing is recorded if `operation` is null. `toDefiniteOutcome`
   * converts the outcome, and returns null if it is unknown whether the operation took effect.
   */
  async record<Outcome>(
    request: object,
    operation: Recordable | null,
    run: () => Promise<Outcome>,
    toDefiniteOutcome: (outcome: Outcome) => DefiniteOutcome | null,
  ): Promise<Outcome> {
    if (operation === null) return await run();
    const invocation = this.file.recorder.invoke({ process: this.name, ...operation });
    const outcome = await run();
    const mayBeDuplicate = "requestId" in request && request.requestId !== null;
    const result = mayBeDuplicate ? null : toDefiniteOutcome(outcome);
    if (result === null) {
      invocation.info();
      // The operation may still take effect later, so it counts as in flight forever. A client may
      // have only one operation in flight, so further operations use a new client name.
      this.name = this.file.newClient();
    } else if (result.type === "ok") invocation.ok(result.value);
    else invocation.fail(result.error ?? undefined);
    return outcome;
  }
}

type AnyKvRequest = KvRequest | CommonRequest;

export class RecordedKvClient extends KvClient {
  private readonly client: RecordedClient;

  constructor(options: KvClientOptions, file: RecordFile) {
    super(options);
    this.client = new RecordedClient(file);
  }

  override async run(request: AnyKvRequest): Promise<KvOutcome> {
    if ("ttlMs" in request && request.ttlMs !== null) return refuseTtl(request);
    const run = () => super.run(request);
    return await this.client.record(request, kvOperation(request), run, kvOutcome);
  }
}

function kvOperation(request: AnyKvRequest): Recordable | null {
  switch (request.op) {
    case "get":
    case "delete":
      return { f: request.op, key: valueText(request.key) };
    case "set":
      return { f: "set", key: valueText(request.key), value: valueText(request.value) };
    case "cas": {
      const old = request.old === null ? null : valueText(request.old);
      return { f: "cas", key: valueText(request.key), value: [old, valueText(request.value)] };
    }
    default:
      return null;
  }
}

function refuseTtl({ op }: AnyKvRequest): KvOutcome {
  const message = `Cannot record ${op}: the checker does not support --ttl`;
  return { ok: false, failure: { op, code: "invalid_argument", message } };
}

function kvOutcome(outcome: KvOutcome): DefiniteOutcome | null {
  if (outcome.ok) {
    const { answer: response } = outcome;
    if (response.kind === "value") return { type: "ok", value: valueText(response.entry.value) };
    return { type: "ok", value: response.kind === "deleted" ? response.existed : null };
  }
  const { op, code } = outcome.failure;
  if (code === "no_such_key" && op === "get") return { type: "ok", value: null };
  return failure(code, ["value_differs", "no_such_key", "key_exists"].includes(code));
}

/** Converts bytes to text, so that different bytes always give different text. */
function valueText(bytes: Uint8Array): string {
  const base64 = () => `base64:${bytes.toBase64()}`;
  try {
    const text = textOf(bytes);
    return text.startsWith("base64:") ? base64() : text;
  } catch {
    return base64();
  }
}

export class RecordedAtmClient extends AtmClient {
  private readonly client: RecordedClient;

  constructor(options: AppClientOptions, file: RecordFile) {
    super(options);
    this.client = new RecordedClient(file);
  }

  override async run(request: AtmRequest | CommonRequest): Promise<BankOutcome> {
    const run = () => super.run(request);
    return await this.client.record(request, atmOperation(request), run, atmOutcome);
  }
}

function atmOperation(request: AtmRequest | CommonRequest): Recordable | null {
  switch (request.op) {
    case "deposit":
    case "withdraw":
      return { f: request.op, key: request.account, value: formatCents(request.cents) };
    case "transfer": {
      const { from, to, cents } = request;
      return { f: "transfer", value: { from, to, amount: formatCents(cents) } };
    }
    case "balance":
      return { f: "balance", key: request.account };
    default:
      return null;
  }
}

function atmOutcome(outcome: BankOutcome): DefiniteOutcome | null {
  if (!outcome.ok) return failure(outcome.failure.code, false);
  const { request, answer: response } = outcome;
  if (response.kind === "balance") {
    const balance = formatCents(response.balanceCents);
    return { type: "ok", value: request.op === "balance" ? balance : { balance } };
  }
  if (response.kind !== "transferred") return null;
  const { fromCents, toCents } = response;
  const value = { fromBalance: formatCents(fromCents), toBalance: formatCents(toCents) };
  return { type: "ok", value };
}

function failure(code: ErrorCode, isComparisonFailure: boolean): DefiniteOutcome | null {
  if (code === "outcome_unknown") return null;
  return { type: "fail", error: isComparisonFailure ? null : code };
}
