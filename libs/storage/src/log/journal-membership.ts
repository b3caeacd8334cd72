import type { DiskCallback } from '../disk/file-system.js';
import type { JournalPoint } from '../journal/format.js';
import type { Journal, JournalMember } from '../journal/journal.js';
import type { SegmentedLog } from './segmented-log.js';

/**
 * Keeps `journalFrom` in a log's state file true: the log gives the journal nothing before that field is saved, and the field moves on only
 * after the segment has the backlog. So the next start knows which logs need the journal, and a damaged journal costs only those.
 *
 *     outside ── is busy beside other logs ──► joining ── state saved ──► inside
 *        ▲                                                                  │
 *        └── backlog written, state saved ◄── leaving ◄── is quiet; or is cut, installed, repaired or closed
 *
 * A log is busy when it gets two appends within a second. It is quiet when it has had none during a whole file of the journal, which takes
 * 10 to 20 seconds.
 *
 * A log leaves before it changes anything that it has written. Otherwise a replay would bring the old frames back.
 */
export class JournalMembership implements JournalMember {
  private stage: 'outside' | 'joining' | 'inside' | 'leaving' = 'outside';
  /** Whether the log has joined, or has used the journal, since it last settled. */
  private isActive = false;
  /** The changes of `journalFrom` that wait for the one in flight; null while none is in flight. */
  private waiting: (() => void)[] | null = null;

  constructor(
    private readonly log: Pick<SegmentedLog, 'appender' | 'stateFile' | 'wasJustWritten' | 'fail'>,
    readonly journal: Journal,
  ) {}

  /** Returns whether an append of this length goes to the journal. Joining and leaving cost a sync each, so only a busy log joins. */
  takes(length: number): boolean {
    if (!this.journal.wants(this, length)) return false;
    if (this.stage === 'outside' && this.log.wasJustWritten) this.join();
    this.isActive = true;
    return this.stage === 'inside';
  }

  private join(): void {
    const point = this.journal.join(this);
    if (point === null) return;
    this.stage = 'joining';
    this.save(point, () => undefined);
  }

  settle(point: JournalPoint | null, done: DiskCallback): void {
    if (this.waiting !== null) return void this.waiting.push(() => this.settle(point, done));
    if (this.stage === 'outside') return done(null);
    const { journalFrom } = this.log.stateFile.record;
    // The log may have left and joined again since the journal began its new file.
    if (point !== null && journalFrom !== null && journalFrom.number >= point.number) return done(null);
    const stays = point !== null && this.isActive && this.stage === 'inside';
    this.isActive = false;
    if (!stays) this.stage = 'leaving';
    this.save(stays ? point : null, done);
  }

  private save(journalFrom: JournalPoint | null, done: DiskCallback): void {
    const { log, journal } = this;
    const waiting: (() => void)[] = (this.waiting = []);
    const saved = (error: Error | null): void => {
      if (error) {
        journal.fail(error);
        log.fail(error);
      } else if (journalFrom === null) {
        this.stage = 'outside';
        journal.leave(this);
      } else this.stage = 'inside';
      this.waiting = null;
      done(error);
      for (const next of waiting) next();
    };
    log.appender.writeBacklog((error) => {
      if (error) return saved(error);
      Object.assign(log.stateFile.record, { journalFrom, mayLackChunks: false });
      log.stateFile.save(saved);
    });
  }
}
