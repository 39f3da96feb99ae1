/** This module exports the styles that the failure view adds to the shared style sheet. */

import style from "./view.css" with { type: "text" };

export const FAILURE_STYLE: string = style;
