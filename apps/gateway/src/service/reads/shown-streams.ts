import type { ProjectionDescription } from '#views';
import type { StreamWait, StreamFigures } from '#wire';

type MayKnow = (view: string) => boolean;

/** Only the streams of a first topic know that they read history. The later ones then get that history too. */
const readsHistory = ({ topic, stream }: ProjectionDescription, all: readonly ProjectionDescription[]): boolean => {
  // The hosts of two releases may describe streams that form a circle.
  const topics = new Set([topic]);
  for (const each of topics) {
    for (const before of all.filter((other) => other.stream?.to === each)) {
      if (before.stream!.clock?.isHistory === true) return true;
      topics.add(before.topic);
    }
  }
  return stream!.clock!.isHistory;
};

/** A reason may name the streams before the input. */
const shownInput = (input: StreamWait, mayKnow: MayKnow): StreamWait => {
  if (!mayKnow(input.stream!)) return { ...input, stream: null, reason: '' };
  const named = input.reason.match(/\bstream\.[\w.-]*\w/g) ?? [];
  return named.every((name) => mayKnow(name)) ? input : { ...input, reason: '' };
};

/** Returns the figures of a stream as a user sees them, without the names of views that the user may not know. */
export const shownStream = (
  view: ProjectionDescription,
  all: readonly ProjectionDescription[],
  mayKnow: MayKnow,
): StreamFigures => {
  const { lookups, clock, waitsFor, lateDelay } = view.stream!;
  return {
    ...view.stream!,
    lookups: lookups.filter((name) => mayKnow(name)),
    ...(clock && { clock: { ...clock, isHistory: readsHistory(view, all) } }),
    ...(lateDelay && { lateDelay: { ...lateDelay, topics: lateDelay.topics.filter((name) => mayKnow(name)) } }),
    ...(waitsFor && { waitsFor: shownInput(waitsFor, mayKnow) }),
  };
};
