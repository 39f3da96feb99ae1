/** This module declares how the functions behind a `JobGroup` reach the group's coordinator. */

import type { Method } from "../../protocol/mod.ts";
import type { PartitionRequest } from "../connection/access.ts";
import type { JobIdAccess } from "./job_ids.ts";

export interface GroupCalls {
  readonly client: JobIdAccess;
  readonly group: string;
  call<Request extends PartitionRequest & { readonly group: string }, Result>(
    method: Method<Request, Result>,
    fields: Omit<Request, keyof PartitionRequest | "group">,
    onUnknownOutcome?: () => void,
  ): Promise<Result>;
}
