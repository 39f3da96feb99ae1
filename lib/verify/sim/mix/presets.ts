/** This module defines the systems that the mix runs. All but `mix` itself narrow its choices. */

import type { Selection } from "./generator.ts";

export const PRESETS: Readonly<Record<string, Selection>> = {
  mix: {},
};
