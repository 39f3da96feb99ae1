/** This module draws Mermaid's diagrams. Only a page that has one loads the library. */

import { useData, withBase } from "vitepress";
import { defineComponent, h, onMounted, ref, watch } from "vue";

interface Mermaid {
  initialize(options: { startOnLoad: boolean; theme: string }): void;
  render(id: string, source: string): Promise<{ svg: string }>;
}

let library: Promise<Mermaid> | undefined;
let drawings = 0;

function loadMermaid(): Promise<Mermaid> {
  return library ??= new Promise((resolve, reject) => {
    const script = document.createElement("script");
    script.src = withBase("/mermaid.js");
    script.onload = () => resolve(Reflect.get(globalThis, "mermaid"));
    script.onerror = () => reject(new Error(`Cannot load ${script.src}`));
    document.head.append(script);
  });
}

/** Shows its `source`, which is percent-encoded, as text until it is drawn. */
export const Diagram = defineComponent((props: { source: string }) => {
  const { isDark } = useData();
  const source = decodeURIComponent(props.source);
  const svg = ref<string>();
  const draw = async () => {
    const mermaid = await loadMermaid();
    mermaid.initialize({
      startOnLoad: false,
      theme: isDark.value ? "dark" : "neutral",
    });
    drawings += 1;
    svg.value = (await mermaid.render(`diagram-${drawings}`, source)).svg;
  };
  onMounted(draw);
  watch(isDark, draw);
  return () =>
    svg.value === undefined
      ? h("pre", { class: "diagram" }, source)
      : h("div", { class: "diagram", innerHTML: svg.value });
}, { props: ["source"] });
