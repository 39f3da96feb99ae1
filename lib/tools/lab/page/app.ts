/** The page: one player, and everything that shows or steers it. */

import { Component, type ComponentChildren, html, type VNode } from "./preact.ts";
import { failureHtml } from "../../failure/view.ts";
import { LANGUAGES } from "../engine/languages.ts";
import { linkText, parseLink, usualPlan } from "../engine/link.ts";
import { MISTAKES } from "../engine/mistakes.ts";
import type { LabEvent } from "../engine/events.ts";
import { browser, type KeyInput, type PageEvent } from "./browser.ts";
import { RunForm, Transport } from "./controls.ts";
import { Feed } from "./feed.ts";
import { Inspector } from "./inspector.ts";
import { LessonPanel } from "./lesson_panel.ts";
import { Logs } from "./logs.ts";
import { newRun, Player, type Selection, type Track } from "./player.ts";
import { Ring } from "./ring.ts";
import { legend } from "./shapes.ts";

const THEMES = ["auto", "light", "dark"] as const;
const THEME_KEY = "trilog-theme";
/** Elements that take letters themselves. */
const FIELDS = ["INPUT", "SELECT"];
/** With reduced motion the page changes this often, in milliseconds. */
const CALM_MS = 400;

interface AppState {
  readonly theme: string;
  readonly copied: boolean;
  /** Whether a narrow window shows all that can be chosen. */
  readonly more: boolean;
  /** Which of two runs a narrow window shows. */
  readonly shown: number;
}

export class App extends Component<{ readonly about: () => void }, AppState> {
  override state: AppState = { theme: "auto", copied: false, more: false, shown: 0 };
  private readonly player = new Player(() => this.setState({}));
  private lastFrameMs = 0;
  private readonly still = browser.matchMedia("(prefers-reduced-motion: reduce)").matches;

  override componentDidMount(): void {
    this.setTheme(stored(THEME_KEY) ?? "auto");
    void this.openHash();
    browser.addEventListener("hashchange", () => void this.openHash());
    browser.addEventListener("keydown", (event) => this.key(event));
    browser.requestAnimationFrame(this.frame);
  }

  private readonly frame = async (nowMs: number): Promise<void> => {
    const passedMs = nowMs - this.lastFrameMs;
    if (!this.still || passedMs >= CALM_MS) {
      this.lastFrameMs = nowMs;
      if (this.player.tracks.length > 0) await this.player.frame(passedMs);
    }
    browser.requestAnimationFrame(this.frame);
  };

  /** Shows the run that the address names. */
  private async openHash(): Promise<void> {
    try {
      const { dataset } = browser.document.documentElement;
      await this.player.open(parseLink(browser.location.hash.slice(1) || dataset.run || ""));
    } catch (thrown) {
      await this.player.open(newRun({}));
      this.player.message = thrown instanceof Error ? thrown.message : String(thrown);
      this.setState({});
    }
  }

  private readonly open = (plan: Parameters<typeof newRun>[0]): void => {
    const link = newRun(plan);
    browser.history.replaceState(null, "", `#${linkText(link)}`);
    void this.player.open(link);
  };

  private readonly act = (text: string): void => this.after(this.player.act(text));

  private readonly select = (selection: Selection): void => {
    this.player.selection = selection;
    this.setState({});
  };

  private readonly toggle = (): void => {
    this.player.playing = !this.player.playing;
    if (!this.player.playing) this.keepAddress();
    this.setState({});
  };

  /** The address always names the present run and moment. */
  private keepAddress(): void {
    browser.history.replaceState(null, "", `#${linkText(this.player.link)}`);
  }

  private after(work: Promise<void>): void {
    void work.then(() => this.keepAddress());
  }

  private readonly copy = (): void => {
    this.keepAddress();
    void browser.navigator.clipboard?.writeText(browser.location.href).catch(() => {});
    this.setState({ copied: true });
  };

  private setTheme(theme: string): void {
    browser.document.documentElement.dataset.theme = theme;
    store(THEME_KEY, theme);
    this.setState({ theme });
  }

  private key({ key, ctrlKey, metaKey, altKey, target }: KeyInput): void {
    const typing = FIELDS.includes(target.tagName) || ctrlKey || metaKey || altKey;
    if (typing || this.player.tracks.length === 0) return;
    if (key === "e") this.after(this.player.step());
    else if (key === "m") this.after(this.player.stepMessage());
    else if (key === "Home") this.after(this.player.seek(0));
    else if (key === "k") this.toggle();
  }

  override render(): ComponentChildren {
    const { player, state: { theme, copied, more } } = this;
    if (player.tracks.length === 0) return html`<p class="empty">Starting the run…</p>`;
    const setSpeed = (speed: number) => {
      player.speed = speed;
      this.setState({});
    };
    return html`
      <header class=${more ? "top more" : "top"}>
        <h1>trilog <span>lab</span></h1>
        <${RunForm} plan=${player.plan} nodes=${player.track.nodes.length} open=${this.open} />
        <button type="button" class="opener" aria-expanded=${more}
          onClick=${() => this.setState({ more: !more })}>More</button>
        <div class="tools">
          <label>Theme <select value=${theme}
            onChange=${(event: PageEvent) => this.setTheme(event.currentTarget.value)}>
            ${THEMES.map((theme) => html`<option>${theme}</option>`)}
          </select></label>
          <button type="button" onClick=${this.copy}>${copied ? "Copied" : "Copy link"}</button>
          <button type="button" onClick=${this.props.about}>About</button>
        </div>
      </header>
      ${player.message === "" ? null : html`<p class="trouble" role="alert">${player.message}</p>`}
      <main class=${this.layout()}>
        ${this.failure()}
        ${this.tabs()}
        ${player.tracks.map((track, at) => this.stage(track, at))}
        <div class="side">
          <${LessonPanel} player=${player} play=${this.toggle} predict=${this.predict}
            learn=${this.learn} />
          <${Inspector} player=${player} act=${this.act} />
          <${Feed} events=${this.events()} select=${this.select} />
        </div>
      </main>
      <${Transport} player=${player} toggle=${this.toggle} setSpeed=${setSpeed}
        step=${() => this.after(player.step())}
        stepMessage=${() => this.after(player.stepMessage())}
        seek=${(atMs: number) => this.after(player.seek(atMs))} />
    `;
  }

  private readonly predict = (answer: string): void => this.player.predict(answer);

  private readonly learn = (lesson: string | null): void => this.open(usualPlan(lesson));

  /** Beside the number of runs: whether there is a lesson, and whether the picture fits a screen. */
  private layout(): string {
    const { tracks, plan, track: { session } } = this.player;
    const isBroken = tracks.length === 1 && session.ending?.failure != null;
    return [
      tracks.length > 1 ? "two" : "one",
      plan.lesson === null ? "" : "taught",
      isBroken ? "" : "fit",
    ].join(" ");
  }

  /** A narrow window shows one of two runs. */
  private tabs(): VNode | null {
    if (this.player.tracks.length === 1) return null;
    const tab = (title: string, shown: number) =>
      html`
        <button type="button" aria-pressed=${this.state.shown === shown}
          onClick=${() => this.setState({ shown })}>${title}</button>
      `;
    const tabs = ["The real core", "With the mistake"].map(tab);
    return html`<div class="tabs" role="group" aria-label="Which run">${tabs}</div>`;
  }

  /** One run: the ring, what can be sent, and the logs. */
  private stage(track: Track, at: number): VNode {
    const { player } = this;
    const { session, nodes } = track;
    const { mistake } = session.plan;
    const title = mistake === null ? "The real core" : `With a mistake: ${MISTAKES[mistake].title}`;
    const { groups, network } = session.stage.cluster;
    const isAside = player.tracks.length > 1 && at !== this.state.shown;
    const classes = `card stage ${mistake === null ? "" : "mistaken"} ${isAside ? "aside" : ""}`;
    const selection = at === 0 ? player.selection : null;
    const prompt = session.plan.world === "lab" ? this.commandLine() : null;
    return html`
      <section key=${at} aria-label=${title} class=${classes}>
        ${player.tracks.length > 1 || mistake !== null ? html`<h2>${title}</h2>` : null}
        ${mistake === null ? null : html`<p>${MISTAKES[mistake].text}</p>`}
        ${this.ending(track)}
        ${at === 0 && groups.length > 1 ? this.groupChoice(groups.map(({ name }) => name)) : null}
        <${Ring}
          nodes=${nodes}
          flights=${session.observer.flightsAt(session.nowMs, groups[player.group].name)}
          isCut=${(from: string, to: string) => network.isCut(from, to)}
          nowMs=${session.nowMs}
          selection=${selection}
          still=${this.still}
          select=${this.select}
          pick=${player.picks ? this.predict : null}
          act=${this.act}
        />
        ${player.tracks.length > 1 ? lastAnswer(track) : null}
        <${Logs} nodes=${nodes} selection=${selection} select=${this.select} />
        ${at === 0 ? html`<div class="below">${legend()} ${prompt}</div>` : null}
      </section>
    `;
  }

  /** What happened to the group that is shown. */
  private events(): readonly LabEvent[] {
    const { player: { track: { session }, group: shown } } = this;
    const { name } = session.stage.cluster.groups[shown];
    return session.observer.events.filter(({ group }) => group === null || group === name);
  }

  /** The view of a failure; of two runs side by side, each says in a line how it ended. */
  private failure(): VNode | null {
    const { tracks, track: { session: { ending } } } = this.player;
    if (tracks.length > 1 || ending?.failure == null) return null;
    const markup = { __html: failureHtml(ending.failure) };
    return html`<div class="card across" dangerouslySetInnerHTML=${markup} />`;
  }

  private ending({ session: { ending, traceHash } }: Track): VNode | null {
    if (ending === null) return null;
    const { failure } = ending;
    const trace = html`Trace <code>${traceHash}</code>`;
    if (failure === null) {
      return html`<p class="ending ok" role="status">The run ended well. ${trace}</p>`;
    }
    if (this.player.tracks.length === 1) return html`<p class="small soft">${trace}</p>`;
    return html`<p class="ending broken" role="alert"><strong>Broken:</strong> ${failure.sentence}</p>`;
  }

  private groupChoice(names: readonly string[]): VNode {
    const choose = (event: PageEvent) => {
      this.player.group = Number(event.currentTarget.value);
      void this.player.seek(this.player.nowMs);
    };
    return html`
      <label class="groups">Group <select value=${this.player.group} onChange=${choose}>
        ${names.map((name, at) => html`<option value=${at}>${name}</option>`)}
      </select></label>
    `;
  }

  private commandLine(): VNode {
    const { system } = this.player.plan;
    const examples = system === "queue" ? ["hello", "world"] : LANGUAGES[system].examples;
    const submit = (event: PageEvent) => {
      event.preventDefault();
      const { elements } = event.currentTarget as unknown as {
        elements: { command: { value: string } };
      };
      const text = elements.command.value.trim() || examples[0];
      elements.command.value = "";
      this.act(`send ${text}`);
    };
    return html`
      <form class="prompt" onSubmit=${submit}>
        <label><span class="hidden">Command of the client</span>
          <input name="command" autocomplete="off" placeholder=${examples.join(", ")} /></label>
        <button type="submit">Send</button>
      </form>
    `;
  }
}

/** The last line about the client of a run, to compare the two. */
function lastAnswer({ session }: Track): VNode {
  const last = session.observer.events.findLast(({ kind }) => kind === "client");
  const text = last?.text ?? "has asked nothing yet";
  return html`<p class="last"><strong>Client:</strong> ${text}</p>`;
}

/** The page also works where it may store nothing. */
function stored(name: string): string | null {
  try {
    return browser.localStorage.getItem(name);
  } catch {
    return null;
  }
}

function store(name: string, value: string): void {
  try {
    browser.localStorage.setItem(name, value);
  } catch {
    // The theme then lasts as long as the page.
  }
}
