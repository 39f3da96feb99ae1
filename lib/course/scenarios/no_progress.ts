/** This module defines the error of a scenario that waits in vain for a leader or an agreement. */

import { AssertionError } from "@std/assert";

export class NoProgressError extends AssertionError {}
