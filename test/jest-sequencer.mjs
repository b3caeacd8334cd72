import Sequencer from '@jest/test-sequencer';

const LONGEST = [
  'chaos',
  'sim',
  'bench',
  'releases',
  'processes',
  'packages',
  'nexmark',
  'e2e',
  'repository',
  'reference',
];

/** Runs the slow specs that start processes first. At the end they would run alone, beside idle cores. */
export default class LongestFirst extends Sequencer {
  sort(tests) {
    const rank = ({ path }) => {
      const at = LONGEST.findIndex((folder) => path.includes(`/test/${folder}/`));
      return at < 0 ? LONGEST.length : at;
    };
    return [...tests].sort((a, b) => rank(a) - rank(b));
  }
}
