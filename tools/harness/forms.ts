/** This module tells the forms of the binary apart. */

import { formOf } from "../../tools/build/paths.ts";

export function isSelfExtracting(binary: string): boolean {
  return formOf(binary) === "self-extracting";
}
