/** This module provides the link to the lab, which is a page of its own outside VitePress. */

import { type DefaultTheme, useData, withBase } from "vitepress";
import { defineComponent, h } from "vue";

export interface ThemeConfig extends DefaultTheme.Config {
  /** The location of the lab. */
  readonly lab: string;
}

export const LabButton = defineComponent(() => {
  const href = withBase(useData<ThemeConfig>().theme.value.lab);
  // A target keeps VitePress's router from looking for a page of the manual.
  return () => h("a", { class: "button", href, target: "_blank" }, "Open the lab");
});
