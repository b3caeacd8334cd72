import { ownerOfPartials } from '#kernel';
import { type ProjectionDescription } from '#views';
import { joinedCode, latestSince } from '../../cluster-views/merged-views.js';

/** Leaves out the hidden projections that aggregate events, and shows their dead letters and halts under their derived views. */
export const withPartials = (all: readonly ProjectionDescription[]): ProjectionDescription[] =>
  all
    .filter(({ view }) => ownerOfPartials(view) === null)
    .map((own) => {
      const hidden = all.filter(({ view }) =>
        own.derived?.sources.some((it) => it.kind === 'events' && it.view === view),
      );
      const halted = hidden.flatMap((each) => each.halted);
      return {
        ...own,
        ...latestSince([own, ...all.filter(({ view }) => own.derived?.sources.some((it) => it.view === view))]),
        ...joinedCode(hidden),
        deadLetters: hidden.reduce((sum, { deadLetters }) => sum + deadLetters, own.deadLetters),
        ...(halted.length > 0 && own.state !== 'rejected' && { state: 'halted', halted }),
      };
    });
