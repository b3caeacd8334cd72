import type { Followed, Intake, Outlet } from '#api';
import { sizeText } from './output.js';
import { terminalText } from './terminal-text.js';

/** The estimate of all rows may be old, so a copy that has passed it shows only its count. */
const copyText = ({ rowsCopied, rowsEstimate }: Followed): string =>
  rowsEstimate === null || rowsEstimate <= rowsCopied
    ? `copying, ${rowsCopied} rows`
    : `copying, ${rowsCopied} of about ${rowsEstimate} rows (${Math.floor((100 * rowsCopied) / rowsEstimate)} %)`;

export const followedText = (followed: Followed): string => {
  const { state, hasGap } = followed;
  const text = state === 'copying' ? copyText(followed) : state;
  return hasGap ? `${text}, with a gap` : text;
};

/** Describes a source in one line. Figures that are not known yet are left out. */
export const intakeText = ({ source, label, node, state, lagMs, lagBytes, retainedBytes }: Intake): string =>
  [
    `intake of ${source} ${terminalText(label)}: ${state} on node ${node}`,
    lagMs === null ? [] : `lag ${(lagMs / 1000).toFixed(1)} s${lagBytes === null ? '' : `, ${sizeText(lagBytes)}`}`,
    retainedBytes === null ? [] : `retains ${sizeText(retainedBytes)}`,
  ]
    .flat()
    .join(' · ');

/** Describes a source, and each of its topics that does not simply follow. */
export const intakeLines = (intake: Intake): string[] => [
  intakeText(intake),
  ...intake.topics
    .filter(({ state, hasGap }) => hasGap || (state !== 'following' && intake.state !== 'stopped'))
    .map((topic) => `  topic ${topic.name}: ${followedText(topic)}`),
];

export const outletText = ({ topic, sink, target, state, lagMs }: Outlet): string =>
  `outlet of topic ${topic} into ${sink} ${terminalText(target)}: ${state} · lag ${lagMs / 1000} s`;
