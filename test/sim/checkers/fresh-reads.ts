import type { GroupId } from '#kernel';
import type { GroupRecord } from '../observer.js';
import { must } from '../violation.js';

/** The lag that bounded reads ask for. The check allows a little more, since clocks drift by up to 5 %. */
export const LAG_MS_MAX = 450;
const LAG_ALLOWED_MS = 500;

/** 35: reads through one gateway never go back, whichever host answers them, and bounded reads are as fresh as requested. */
export class FreshReadsChecker {
  reads = 0;
  /** The newest position shown in each life of a gateway, by partition. */
  private readonly shown = new Map<string, number>();
  private readonly commits = new Map<GroupId, { readonly atMs: number; readonly offset: number }[]>();

  /** Notes the start of a read. Returns the function that checks its offset. */
  asked(gateway: string, { id, commitMax }: GroupRecord, nowMs: number, isBounded: boolean): (offset: number) => void {
    const name = `${gateway}/${id}`;
    const commits = this.commits.get(id) ?? [];
    this.commits.set(id, commits);
    commits.push({ atMs: nowMs, offset: commitMax });
    while (commits.length > 1 && commits[1].atMs <= nowMs - LAG_ALLOWED_MS) commits.shift();
    const committed = commits[0].atMs <= nowMs - LAG_ALLOWED_MS ? commits[0].offset : 0;
    const floor = Math.max(this.shown.get(name) ?? 0, isBounded ? committed : 0);
    return (offset) => {
      this.reads++;
      must(
        offset >= floor,
        35,
        () => `a read through gateway ${gateway} of group ${id} is at ${offset}, before ${floor}`,
      );
      this.shown.set(name, Math.max(offset, this.shown.get(name) ?? 0));
    };
  }
}
