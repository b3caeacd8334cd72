import { CONTENT_TYPE_HEADER, JSON_TYPE, asLogTime, asOffset, type LogTime } from '#kernel';
import { printMistakes, printUnknownOptions } from '../boundary/mistakes.js';
import { noteUnknownOptions, type OptionNames } from '../boundary/unknown-options.js';
import { definitionOf, type Step, type ViewType } from './definition.js';
import { NO_TYPE, typedBy } from './untyped-records.js';
import { eventValueOf, type ViewEvent } from './view-event.js';

/** An event as a test writes it down. */
export interface FoldedEvent {
  readonly type?: string;
  readonly key?: string | Uint8Array;
  /** Any JSON value, or bytes. Undefined or null makes a tombstone. */
  readonly value?: unknown;
  readonly headers?: Readonly<Record<string, string>>;
  readonly ttlMs?: number;
  /** Log time in ms. Default: that of the previous event, or 0 for the first. */
  readonly logTime?: number;
  /** The producer's timestamp in ms. Default: the log time. */
  readonly timestamp?: number;
}

export interface FoldedView<State> {
  /** States that are live at the end, by key. */
  readonly states: ReadonlyMap<string, State>;
  /** Events a method threw on. */
  readonly deadLetters: readonly { readonly offset: number; readonly error: string }[];
  /** Keys of the states that an index has under a value, in order. */
  lookup(index: string, value: string | number | boolean): string[];
}

/**
 * Applies the events of one partition to a view class, with the same steps as a host but over a plain Map. It is meant for unit tests.
 * `until` is the log time at which the result is read, by default that of the last event.
 * @throws TidelineError `bad-option` for a class that is not a projection
 */
export const foldView = <State = unknown>(
  type: ViewType & { readonly initial?: State | null },
  events: Iterable<FoldedEvent>,
  options: { readonly until?: number } = {},
): FoldedView<State> => {
  noteUnknownOptions('foldView', foldView, options, { until: true } satisfies OptionNames<typeof options>);
  printUnknownOptions();
  const definition = definitionOf(type);
  const states = new Map<string, { text: string; logTime: number; expiresAt: number }>();
  const deadLetters: { offset: number; error: string }[] = [];
  let now: LogTime = asLogTime(0);
  let offset = 0;
  const live = (key: Buffer): string | null => {
    const found = states.get(key.toString('latin1'));
    return found !== undefined && found.expiresAt > now ? found.text : null;
  };
  for (const folded of events) {
    offset++;
    now = asLogTime(Math.max(now, folded.logTime ?? 0));
    const { type: named = null } = folded;
    if (!definition.takes(named) && (named !== null || definition.untyped === 'as-is')) continue;
    const read = eventAt(folded, offset, now);
    if ('problem' in read) {
      deadLetters.push({ offset, error: read.problem });
      continue;
    }
    const event = typedBy(definition.untyped, read.event);
    const step: Step = event === null ? { effect: 'error', ...NO_TYPE } : definition.step(event, live);
    if (step.effect === 'error') deadLetters.push({ offset, error: step.message });
    else if (step.effect === 'delete') states.delete(step.key.toString('latin1'));
    else if (step.effect === 'put') {
      const expiresAt = step.ttlMs === null ? Number.POSITIVE_INFINITY : now + step.ttlMs;
      states.set(step.key.toString('latin1'), { text: step.value.toString(), logTime: now, expiresAt });
    }
  }
  printMistakes(definition.boundary);
  now = asLogTime(Math.max(now, options.until ?? 0));
  const kept = [...states]
    .filter(([, { expiresAt }]) => expiresAt > now)
    .map(([key, { text }]) => [Buffer.from(key, 'latin1'), JSON.parse(text) as State] as const)
    .sort(([a], [b]) => Buffer.compare(a, b));
  return {
    states: new Map(kept.map(([key, state]) => [key.toString(), state])),
    deadLetters,
    lookup(index, value) {
      const number = definition.lookupNames.indexOf(index);
      if (number < 0) throw new RangeError(`no index ${index}`);
      return kept
        .filter(([key, state]) =>
          definition.indexedBy(key, state, states.get(key.toString('latin1'))!)[number].includes(String(value)),
        )
        .map(([key]) => key.toString());
    },
  };
};

/** Returns the event as a host would read it from a log. */
export const eventAt = (
  folded: FoldedEvent,
  offset: number,
  logTime: LogTime,
): { readonly event: ViewEvent } | { readonly problem: string } => {
  const { type = null, key, value = null, headers = {}, ttlMs = null } = folded;
  const keyBytes = key === undefined ? null : Buffer.from(key as string);
  const isBytes = value instanceof Uint8Array;
  const contentType = isBytes ? (headers[CONTENT_TYPE_HEADER] ?? null) : JSON_TYPE;
  // The value is serialized and parsed, so that a method gets the same value as from a log.
  const bytes = value === null ? null : isBytes ? Buffer.from(value) : Buffer.from(JSON.stringify(value));
  const read = eventValueOf(bytes, contentType);
  if ('problem' in read) return read;
  return {
    event: {
      type,
      key: keyBytes === null ? null : keyBytes.toString(),
      keyBytes,
      value: read.value,
      bytes,
      headers,
      ttlMs,
      partition: 0,
      offset: asOffset(offset),
      logTime,
      timestamp: folded.timestamp ?? logTime,
    },
  };
};
