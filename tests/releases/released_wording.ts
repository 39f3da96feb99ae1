/**
 * Release 0.9.0 reworded finished messages with these patterns. They define the sentences that each
 * front end must still write, and released clients still apply them to what a server sends.
 */

const WORDINGS: readonly (readonly [RegExp, string])[] = [
  [/\(TLS needs --tls-ca\)/g, "(if it uses TLS, this member needs the option tls too)"],
  [/\(remove --tls-ca\)/g, "(give the option tls to all members, or to none)"],
  [/there is no --tls-cert/g, "this member lacks the option tls"],
  [/which --tls-cert requires/g, "which the option tls requires"],
  [/in its --peers, but this node's --peers/g, "in its peers, but this node's option peers"],
  [/--peers must name/g, "the option peers must name"],
  [/a different --id/g, "another one"],
  [/Start it with --id (\S+),/g, "Set the option name to $1,"],
  [/ with --max-level \d+(: .*\. )Start it without that flag/g, "$1Start a newer trilog"],
  [/, or restart them without --max-level/g, ""],
  [/; add (\S+)=(\S+) first/g, "; first call addMember for $1 at $2 on a member"],
  [/replace (\S+) with \1=([\w.:[\]-]+)/g, "call removeMember for $1 and then addMember with $2"],
  [/it may also have to be added again/g, "also call addMember on another member"],
];

export function inProgramTerms(text: string): string {
  return WORDINGS.reduce((reworded, [pattern, words]) => reworded.replace(pattern, words), text);
}

const ADVICE: readonly (readonly [RegExp, string])[] = [
  [/\(TLS needs --tls-ca\)$/, "(TLS needs the option tlsCa)"],
  [/\(remove --tls-ca\)$/, "(remove the option tlsCa)"],
  [/ \(--(on-behind|session-timeout)\)$/, ""],
  [
    /run trilog topic alter (?:-- )?(\S+) --retention-time 0$/,
    'call client.alterTopic("$1", { retentionMs: 0 })',
  ],
  [
    /`trilog topic alter (?:-- )?(\S+) --max-message-bytes SIZE`/,
    'client.alterTopic("$1", { maxMessageBytes })',
  ],
  [/`trilog group dead (?:-- )?(\S+) --drop`$/, 'client.jobs("$1").cancel({ state: "dead" })'],
  [
    /`trilog topic create (?:-- )?(\S+)`, and for a queue add --until-done(?=\.|$)/,
    'client.createTopic("$1"), and for a queue set untilDone',
  ],
];

export function inApplicationTerms(text: string): string {
  const advice = ADVICE.find(([pattern]) => pattern.test(text));
  return advice === undefined ? text : text.replace(...advice);
}

const USERS_TEXT = /"(?:[^"\\]|\\.)*"|last error was: [^]*/;
const NAMED = /(?<!-|trilog |letter )\b((?:queue or )?(?:work )?[Gg]roup|topic) ([\w.-]*[\w-])/;
const UNNAMED = /\b((?:the|its|a|an ordered|a debounced) )group\b/;
const TERMS = new RegExp([USERS_TEXT, NAMED, UNNAMED].map(({ source }) => source).join("|"), "g");
const PARTITION_SUBJECT = /^Cannot [^:"]* [\w.-]+\/\d+(?=: )/;

export function inQueueTerms(kind: string, name: string, message: string): string {
  return message.replace(TERMS, (text, noun?: string, named?: string, article?: string) => {
    if (kind === (noun === "topic" ? "subscription" : "event")) return text;
    if (article !== undefined) return article + kind;
    if (named !== name) return text;
    return `${noun === "Group" ? kind[0].toUpperCase() + kind.slice(1) : kind} ${name}`;
  });
}

export function inTermsOfQueueObject(
  kind: string,
  name: string,
  text: string,
  verb: string,
): string {
  const action = `${verb} ${kind} ${name}`;
  return inQueueTerms(kind, name, text)
    .replace(/^Cannot complete request in time(?=: )/, () => `Cannot ${action} in time`)
    .replace(
      /^Cannot determine the outcome of request(?=: )/,
      () => `Cannot determine the outcome of the request to ${action}`,
    )
    .replace(PARTITION_SUBJECT, () => `Cannot ${action}`);
}
