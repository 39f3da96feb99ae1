/**
 * This module renders the inspector, which explains the selected item and offers the actions that
 * apply to it.
 */

import { html, type VNode } from "./preact.ts";
import { explainCell, explainNode } from "../engine/explain.ts";
import type { NodeView } from "../engine/view.ts";
import type { Explanation } from "../engine/why.ts";
import type { Player } from "./player.ts";
import { stateText } from "./ring.ts";

type Act = (text: string) => void;

export function Inspector({ player, act }: { readonly player: Player; readonly act: Act }): VNode {
  return html`
    <section class="card inspector" aria-label="Why?" aria-live="polite">
      ${content(player, act)}
    </section>
  `;
}

function hint(): VNode {
  return html`
    <h2>Why?</h2>
    <p>Click a node, a message, a link, a log entry or an event. The explanation cites the section of
      the Raft paper and the source file that implements it.</p>
  `;
}

function content(player: Player, act: Act): VNode {
  const { selection, track: { nodes } } = player;
  if (selection === null) return hint();
  switch (selection.kind) {
    case "note":
      return html`<h2>${selection.title}</h2>${selection.why && explanation(selection.why)}`;
    case "link":
      return link(selection.from, selection.to, player, act);
    case "cell": {
      const node = nodes.find(({ name }) => name === selection.node);
      const cell = node?.cells.find(({ index }) => index === selection.index);
      if (node === undefined || cell === undefined) {
        return html`
          <h2>Entry ${selection.index}</h2>
          <p>It is no longer in the log of ${selection.node}.</p>
        `;
      }
      return html`
        <h2>Entry ${cell.index} on ${node.name}: ${cell.text}</h2>
        ${explainCell(cell, node, nodes).map(explanation)}
      `;
    }
    case "node": {
      const node = nodes.find(({ name }) => name === selection.node);
      if (node === undefined) return hint();
      return html`
        <h2>${node.name}: ${stateText(node)}, term ${node.term}</h2>
        ${explainNode(node).map(explanation)}
        ${nodeButtons(node, act)}
        ${links(node, nodes, player, act)}
      `;
    }
  }
}

function explanation({ text, source, file }: Explanation): VNode {
  return html`
    <p class="reason">${text} <span class="source">${source} · <code>${file}</code></span></p>
  `;
}

function nodeButtons({ name, state, faults, role }: NodeView, act: Act): VNode {
  const button = (label: string, verb: string) =>
    html`<button type="button" onClick=${() => act(`${verb} ${name}`)}>${label}</button>`;
  const has = (fault: string) => faults.includes(fault);
  const wipe = button("Wipe disk", "wipe");
  if (state === "down") return html`<div class="buttons">${button("Start", "start")} ${wipe}</div>`;
  return html`
    <div class="buttons" role="group" aria-label=${`Actions for ${name}`}>
      ${button("Kill", "crash")} ${button("Power off", "power")}
      ${state === "paused" ? button("Resume", "resume") : button("Pause", "pause")}
      ${role === "leader" ? null : button("Time out", "timeout")}
      ${role === "leader" ? null : button("Make leader", "lead")}
      ${has("slow disk") ? button("Normal disk", "quick") : button("Slow disk", "slow")}
      ${has("full disk") ? button("Free disk", "free") : button("Fill disk", "fill")}
      ${has("stopped clock") ? button("Start clock", "thaw") : button("Stop clock", "freeze")}
      ${wipe} ${button("Isolate", "isolate")} ${button("Reconnect", "rejoin")}
    </div>
  `;
}

/**
 * Renders a checkbox for each direction of each link of a node. The checkboxes let a keyboard user
 * cut a link without dragging the pointer.
 */
function links({ name }: NodeView, nodes: readonly NodeView[], player: Player, act: Act): VNode {
  const others = nodes.filter((other) => other.name !== name);
  return html`
    <fieldset class="links"><legend>Links</legend>${others.map((other) =>
      html`<div key=${other.name}>${direction(name, other.name, player, act)}
        ${direction(other.name, name, player, act)}</div>`
    )}</fieldset>
  `;
}

function link(from: string, to: string, player: Player, act: Act): VNode {
  return html`
    <h2>Link between ${from} and ${to}</h2>
    <p>A cut direction drops every message. Even a one-way cut can break careless software.</p>
    <div class="links">${direction(from, to, player, act)} ${direction(to, from, player, act)}</div>
  `;
}

function direction(from: string, to: string, player: Player, act: Act): VNode {
  const cut = player.track.session.target.cluster.network.isCut(from, to);
  const toggle = () => act(`${cut ? "unmute" : "mute"} ${from} ${to}`);
  return html`
    <label><input type="checkbox" checked=${!cut} onChange=${toggle} /> ${from} → ${to}</label>
  `;
}
