import type { JSX } from 'preact';
import { useEffect } from 'preact/hooks';
import type { Box } from './graph';
import { elementIdOf } from './picture';

/** The boxes that have a button of their own. The list of problems has all. */
const BUTTONS_MAX = 6;

const bringIntoSight = ({ id }: Box): void =>
  document.getElementById(elementIdOf(id))?.scrollIntoView({ block: 'nearest', inline: 'nearest' });

/**
 * Names the red boxes in the bar, which stays in sight. The page scrolls to the first one when it opens, or when all was well before. Later
 * ones do not move it, since somebody may be looking at the first.
 */
export const RedBoxes = ({ of: boxes, isList }: { of: readonly Box[]; isList: boolean }): JSX.Element | null => {
  const red = boxes.filter(({ troubles }) => troubles.some(({ is }) => is === 'bad'));
  const first = red.at(0);
  useEffect(() => first && bringIntoSight(first), [first === undefined, isList]);
  if (first === undefined) return null;
  const goTo = (box: Box): void => {
    bringIntoSight(box);
    document.getElementById(elementIdOf(box.id))?.querySelector('a')?.focus({ preventScroll: true });
  };
  return (
    <>
      <button type="button" class="danger" onClick={() => document.getElementById('flow-problems')?.focus()}>
        {red.length === 1 ? '1 red box' : `${red.length} red boxes`}
      </button>
      <span class="red-boxes">
        {red.slice(0, BUTTONS_MAX).map((box) => (
          <button
            key={box.id}
            type="button"
            class="quiet"
            aria-label={`Show ${box.kind} ${box.name}`}
            onClick={() => goTo(box)}
          >
            <bdi>{box.name}</bdi>
          </button>
        ))}
      </span>
    </>
  );
};
