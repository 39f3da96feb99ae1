/** This module defines the error of a history file that can be neither read nor rebuilt. */

import { TrilogError } from "../../base/errors.ts";

/** It concerns only one replica, so it must never become the response to a command. */
export class HistoryError extends TrilogError {
  constructor(cause: TrilogError) {
    super(cause.code, cause.message, { cause });
  }
}
