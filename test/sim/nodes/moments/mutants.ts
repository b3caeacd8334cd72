import type { Replacement } from '../../mutants.js';

const PINS = 'apps/gateway/src/transactions/pins.js';
const HOLDS = 'apps/gateway/src/transactions/pin-holds.js';
const SEARCH = 'libs/views/src/queries/partition-search.js';
const STOPS = 'apps/materializer/src/derived/pin-stops.js';
const RUNNING_VIEW = 'apps/materializer/src/derived/running-view.js';

/** Defects that the runs of `--moments` must find. */
export const MOMENT_MUTANTS = {
  'barriers-collected-once': [
    { file: 'apps/gateway/src/transactions/pin-cuts.js', find: 'offset === first[i].offset', replace: 'true' },
  ],
  'busy-topics-count-as-quiet': [{ file: PINS, find: 'first[i].offset !== second[i].offset ||', replace: '' }],
  'rounds-cross-holds': [{ file: HOLDS, find: 'if (hold !== undefined) return', replace: 'if (false) return' }],
  'hold-ignores-appending-rounds': [
    { file: HOLDS, find: 'Promise.allSettled(this.roundsIn(hold))', replace: 'Promise.allSettled([])' },
  ],
  /** The default read between the collections waits for an open round too, and so hides the lack of the check. */
  'quiet-pin-in-open-round': [
    { file: PINS, find: ' || second[i].held !== undefined', replace: '' },
    { file: PINS, find: 'this.readNothing(user, view, deadlineMs)', replace: 'null' },
  ],
  'intake-is-not-paused': [
    {
      file: HOLDS,
      find: 'askIntake({ id }, topics, step) {',
      replace: 'askIntake({ id }, topics, step) { topics = [];',
    },
  ],
  'new-keys-are-not-noted': [
    { file: 'libs/views/src/projection/former-entries.js', find: "type === 'put' &&", replace: 'false &&' },
  ],
  'search-takes-changed-items': [
    { file: SEARCH, find: 'if (this.rows.changed?.has(key) === true) return null;', replace: '' },
  ],
  'search-counts-changed-items': [{ file: SEARCH, find: '...this.changedKeys\n', replace: '\n' }],
  'late-host-keeps-pin': [
    { file: 'apps/materializer/src/reads/host-pins.js', find: 'hosted.view.offset !== offset ||', replace: '' },
  ],
  'view-publishes-unproven-cut': [
    { file: RUNNING_VIEW, find: '(cut.isWhole || stops.next.isProven)', replace: 'true' },
  ],
  'view-applies-beyond-stop': [
    { file: RUNNING_VIEW, find: 'return !this.stops.holds(feed);', replace: 'return true;' },
    { file: RUNNING_VIEW, find: 'stops.dropPassed();', replace: '' },
    { file: STOPS, find: 'feed.input.offset === this.next', replace: 'feed.input.offset >= this.next' },
  ],
  'live-skips-changes-since-pin': [
    {
      file: 'libs/client/src/live/shared-watches.js',
      find: 'this.stream.recent.replay(answer, pin.askedAt);',
      replace: ';',
    },
  ],
} as const satisfies Record<string, readonly Replacement[]>;

/** The story or the fault that reveals a mutant, unless any seed may. */
export const REVEALED_BY: Readonly<Record<string, string>> = {
  'barriers-collected-once': 'the coordinator makes no pin of barriers between which writes have passed',
  'rounds-cross-holds': 'a round appends nothing while a hold waits for an earlier round',
  'hold-ignores-appending-rounds': 'a round appends nothing while a hold waits for an earlier round',
  'late-host-keeps-pin': 'a host that hears of a pin after a later write does not answer at it',
  'view-publishes-unproven-cut': 'a derived view publishes no unproven cut within a round',
  'live-skips-changes-since-pin':
    'a live page follows a key that has changed between its pin and its first read of that key',
} satisfies Partial<Record<keyof typeof MOMENT_MUTANTS, string>>;
