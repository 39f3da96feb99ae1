/**
 * These routes carry large values, whole or in pieces. Small pieces pass proxies that limit bodies,
 * and keep a slow link free for the renewals of leases.
 */

import { utf8 } from "../../../base/encoding/bytes.ts";
import { TrilogError } from "../../../base/errors.ts";
import { visible } from "../../../base/text/visible.ts";
import { callCoordinatorOf } from "../../../client/connection/coordinators.ts";
import { JobStatusReader } from "../../../client/jobs/job_status_reader.ts";
import { lostValueError } from "../../../client/workflows/value_transfers.ts";
import {
  type Delivery,
  type NamedLargeValue,
  type PinnedAddress,
  readValuesMethod,
  uploadValueMethod,
} from "../../../protocol/mod.ts";
import type { STEP_ROUTES } from "../declarations/steps.ts";
import type { ApiClient, Exchange, Handlers } from "../exchange.ts";
import { requestError, success } from "../message.ts";
import { callerClient } from "./caller_client.ts";
import { embedded } from "./job_fields.ts";
import { fencedError, readLargeValues } from "./large_values.ts";
import { pinnedTargetOf } from "./pinned_jobs.ts";
import { parseJobName } from "./work_requests.ts";

type StepHandlers = Handlers<typeof STEP_ROUTES>;
type PieceRoute = Extract<keyof StepHandlers, `${string}/${"values" | "upload" | "download"}`>;

interface PieceInput {
  readonly group: string;
  readonly large_values: readonly NamedLargeValue[];
  readonly from: number;
  readonly max_bytes: number;
}

/** A piece may begin with U+FEFF, which is then part of a string. */
const EXACT_DECODER = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

export function pieceHandlers(client: ApiClient): Pick<StepHandlers, PieceRoute> {
  return {
    async "POST /topics/{topic}/groups/{group}/values"(
      exchange,
      { group, job, large_values = [] },
    ) {
      const { delivery } = parseJobName(job);
      const texts = await readLargeValues(
        callerClient(client, exchange),
        group,
        delivery,
        large_values,
      );
      return success({ values: texts.map((text) => embedded(text)) });
    },
    async "POST /topics/{topic}/groups/{group}/upload"(exchange, input) {
      const { group, name, upload, from } = input;
      const job = parseJobName(input.job).delivery;
      const piece = input.base64 ?? utf8(input.text!);
      const { next } = await callCoordinatorOf(
        callerClient(client, exchange),
        group,
        uploadValueMethod,
        { group, job, value: { name, ...upload }, from, piece },
        exchange.remainingMs(),
      );
      return success({ next });
    },
    "POST /topics/{topic}/groups/{group}/download"(exchange, input) {
      const owner = { job: parseJobName(input.job).delivery, address: null };
      return download(callerClient(client, exchange), exchange, owner, input);
    },
    async "POST /groups/{group}/job/download"(exchange, input) {
      const asCaller = callerClient(client, exchange);
      const target = pinnedTargetOf(exchange, input.address, input.id);
      const { job: address } = await new JobStatusReader(asCaller, input.group, target).read();
      return await download(asCaller, exchange, { job: null, address }, input);
    },
  };
}

async function download(
  client: ApiClient,
  exchange: Exchange,
  owner: { readonly job: Delivery | null; readonly address: PinnedAddress | null },
  { group, large_values: values, from, max_bytes: maxBytes }: PieceInput,
) {
  if (values.length === 0) throw requestError("invalid_argument", "large_values is empty");
  const { status, piece } = await callCoordinatorOf(
    client,
    group,
    readValuesMethod,
    { group, ...owner, values, from, maxBytes },
    exchange.remainingMs(),
  );
  if (status === "read") return success(pieceFields(piece));
  if (status === "lost") throw lostValueError(values[0].name);
  if (owner.job !== null) throw fencedError();
  const action = `Cannot read the value of step ${visible(values[0].name)}`;
  const reason = "the job does not have it. It may have ended or restarted, so read its timeline";
  throw new TrilogError("no_such_job", `${action}: ${reason}`);
}

function pieceFields(piece: Uint8Array): { text: string } | { base64: string } {
  try {
    return { text: EXACT_DECODER.decode(piece) };
  } catch {
    return { base64: piece.toBase64() };
  }
}
