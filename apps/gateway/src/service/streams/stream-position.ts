import { TIME_SYNTAX, TidelineError, asOffset, parseRequestTimeMs, type Offset, type Clock } from '#kernel';

/**
 * A reader's position: the last offset that it has seen in each partition, written as `partition:offset` with commas (`0:12,1:7`).
 * A stream sends it as an event's id and accepts it to resume after that event.
 */
export type StreamPosition = ReadonlyMap<number, Offset>;

export const formatPosition = (position: StreamPosition): string => {
  let text = '';
  for (const [partition, offset] of position)
    text += text === '' ? `${partition}:${offset}` : `,${partition}:${offset}`;
  return text;
};

const ONE = /^(\d{1,4}):(\d{1,16})$/;

/** @throws TidelineError `bad-request`, naming where the text came from */
export const parsePosition = (text: string, name: string): StreamPosition => {
  const position = new Map<number, Offset>();
  for (const part of text.split(',')) {
    const match = ONE.exec(part.trim());
    const offset = match ? Number(match[2]) : Number.NaN;
    if (!match || !Number.isSafeInteger(offset) || position.has(Number(match[1]))) {
      throw new TidelineError(
        'bad-request',
        `${name} is a position such as 0:12 or 0:12,1:7, not ${text.slice(0, 80)}`,
        {
          details: { parameter: name },
        },
      );
    }
    position.set(Number(match[1]), asOffset(offset));
  }
  return position;
};

/** Where a reader without a position begins. */
export type StreamStart =
  | { readonly kind: 'earliest' }
  | { readonly kind: 'latest' }
  /** First offset wanted. */
  | { readonly kind: 'offset'; readonly offset: Offset }
  /** First record at or after this time, ms since the epoch. */
  | { readonly kind: 'time'; readonly time: number };

/** @throws TidelineError `bad-request` */
export const parseStart = (text: string, clock: Clock): StreamStart => {
  if (text === 'earliest' || text === 'latest') return { kind: text };
  if (/^\d{1,16}$/.test(text) && Number.isSafeInteger(Number(text))) {
    return { kind: 'offset', offset: asOffset(Number(text)) };
  }
  const time = parseRequestTimeMs(text, clock);
  if (time === undefined) {
    const message = `from is earliest, latest, an offset, ${TIME_SYNTAX}; not ${JSON.stringify(text.slice(0, 80))}`;
    throw new TidelineError('bad-request', message, { details: { parameter: 'from' } });
  }
  return { kind: 'time', time };
};
