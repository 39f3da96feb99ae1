/** This module converts between the names, URLs and ARNs of queues. */

import type { ActionContext } from "../action.ts";
import { parameterError } from "./parameters.ts";

export const MAX_NAME_CHARACTERS = 80;

export function isFifoName(name: string): boolean {
  return name.endsWith(".fifo");
}

export function checkNewName(name: string, isFifo: boolean): void {
  const pattern = isFifo ? /^[\w-]+\.fifo$/ : /^[\w-]+$/;
  if (name.length <= MAX_NAME_CHARACTERS && pattern.test(name)) return;
  const characters = "only include alphanumeric characters, hyphens, or underscores";
  throw parameterError(
    isFifo
      ? `The name of a FIFO queue can ${characters}, must end with .fifo suffix and be 1 to 80 in length.`
      : `Can ${characters}. 1 to 80 in length`,
  );
}

export function urlOf({ baseUrl, account }: ActionContext, name: string): string {
  return `${baseUrl}/${account}/${name}`;
}

export function arnOf({ region, account }: ActionContext, name: string): string {
  return `arn:aws:sqs:${region}:${account}:${name}`;
}

/** Only the last part of a URL counts, because frameworks build URLs with any host and account. */
export function nameInUrl(url: string): string {
  const end = url.endsWith("/") ? url.length - 1 : url.length;
  return url.slice(url.lastIndexOf("/", end - 1) + 1, end);
}
