/** A parent dies of this error if it goes on without having looked at a failed child. */

import { PermanentError } from "../workers/job_errors.ts";

/**
 * A child is not done, and its parent's handler has gone on without reading the `state` or the
 * `error` of any such child. The job is dead, even if its handler catches this error. Retry the job
 * once its code checks the outcomes of `job.children`.
 */
export class ChildError extends PermanentError {
  /** The name that `toString` prints. */
  override name: string = "ChildError";
}
