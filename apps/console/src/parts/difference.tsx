import type { JSX } from 'preact';
import { difference } from '../difference';

const MARKS = { same: ' ', added: '+', removed: '−' };

/** Shows two texts in one, with the changed lines marked. */
export const Difference = ({ before, after }: { before: string; after: string }): JSX.Element => (
  <pre class="diff" tabIndex={0} aria-label="Changes">
    {difference(before, after).map(({ kind, text }, i) => (
      <span key={i} class={kind}>{`${MARKS[kind]} ${text}\n`}</span>
    ))}
  </pre>
);
