import { isMemoryFull, toTidelineError, type TidelineError } from '#kernel';

interface AnnouncedError {
  /** The place in the manual that announces it. */
  readonly manual: string;
  /** The chore during which the application may get it. */
  readonly chore: string;
  is(error: TidelineError, call: string): boolean;
}

/** The chore that lasts for a whole soak, during which the machine may stall. */
export const SOAK = 'soak';

/** Stands for a chore throughout a life on real processes, which share two cores. */
export const BUSY_MACHINE = 'busy machine';

/** Every other error that the application gets fails the run. */
const ANNOUNCED: readonly AnnouncedError[] = [
  {
    manual: 'limits.md#memory-of-views',
    chore: 'full memory',
    is: (error, call) => isMemoryFull(error) && call.startsWith('write'),
  },
  {
    manual: 'limits.md#memory-of-views',
    chore: 'full memory',
    is: ({ message }, call) => call.startsWith('read') && /is held up: topic bikes is full/.test(message),
  },
  {
    manual: 'projections.md#skipped-events',
    chore: 'burst of bad events',
    is: ({ code }, call) => code === 'view-halted' && call === 'read of balances',
  },
  {
    manual: 'operations.md#ways-to-run-it',
    chore: 'replaced disk',
    is: ({ message }) => /materializer \d+, which runs the intake, does not answer/.test(message),
  },
  { manual: 'operations.md#failures-and-maintenance', chore: SOAK, is: ({ code }) => code === 'timeout' },
  {
    manual: 'live.md#atonemoment',
    chore: BUSY_MACHINE,
    is: ({ message }) => /found no moment in time: .*(a node is slow|has not answered in time)/.test(message),
  },
  // The following chores are done only on seeded nodes.
  {
    manual: 'operations.md#failures-and-maintenance',
    chore: 'full disks',
    is: ({ code }, call) => code === 'storage-full' && call.startsWith('write'),
  },
  { manual: 'operations.md#failures-and-maintenance', chore: 'silent node', is: ({ code }) => code === 'timeout' },
  {
    manual: 'reference/client.md',
    chore: 'outage of a month',
    is: ({ code, message }) => code === 'timeout' || code === 'connection-lost' || message.endsWith('and was not sent'),
  },
  { manual: 'troubleshooting.md#view-lag', chore: 'stuck view', is: (_error, call) => call.startsWith('read') },
  { manual: 'streams.md#outages', chore: 'silent node', is: ({ message }) => message.includes('has had an outage') },
];

/** Returns the place in the manual that announces the error of a call during one of these chores, or null. */
export const announcementOf = (error: unknown, call: string, chores: readonly string[]): string | null =>
  ANNOUNCED.find((each) => chores.includes(each.chore) && each.is(toTidelineError(error), call))?.manual ?? null;
