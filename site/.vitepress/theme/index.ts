/** This module extends VitePress's default theme. */

import { inBrowser, onContentUpdated, type Theme } from "vitepress";
import DefaultTheme from "vitepress/theme";
import { Diagram } from "./diagram.ts";
import { LabButton } from "./lab_button.ts";
import { listenToTabs, markSelectedTabs } from "./tabs.ts";
import "./style.css";

/** In the index of a divided reference page, each anchor stands directly before the link to its part. */
function followMovedAnchor(): void {
  const anchor = document.getElementById(location.hash.slice(1));
  const link = anchor?.matches("a:empty") ? anchor.nextElementSibling : null;
  if (link instanceof HTMLAnchorElement) location.replace(link.href);
}

export default {
  extends: DefaultTheme,
  enhanceApp({ app }) {
    app.component("Diagram", Diagram).component("LabButton", LabButton);
    if (inBrowser) listenToTabs();
  },
  setup() {
    onContentUpdated(markSelectedTabs);
    onContentUpdated(followMovedAnchor);
  },
} satisfies Theme;
