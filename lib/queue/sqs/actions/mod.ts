/** This module lists the SQS actions by name. */

import type { Actions } from "../action.ts";

export const ACTIONS = {} as Actions;
