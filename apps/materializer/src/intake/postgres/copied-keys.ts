import { HashSet } from '#views';

type Key = string | Uint8Array;

/** The copy of a table and the stream both write to the topic (table-copy.ts). This class notes the keys that each has written, so that neither undoes the other's work. */
export class CopiedKeys {
  private ofStream = new HashSet();
  /** The keys whose entries the copy or the stream has made right. Null if the topic has no entry from before the copy. */
  private upToDate: HashSet | null;
  private isTruncated = false;

  constructor({ hasEntries }: { readonly hasEntries: boolean }) {
    this.upToDate = hasEntries ? new HashSet() : null;
  }

  /** Another snapshot is about to be taken, which has all changes that the stream has given so far. */
  forgetStream(): void {
    this.ofStream = new HashSet();
    this.isTruncated = false;
  }

  get hasOutdatedEntries(): boolean {
    return this.upToDate !== null;
  }

  /** Whether the stream has given a change of the key. The snapshot's row is then no newer than that change, so the copy passes over it. */
  isStreamed(key: Key): boolean {
    return this.isTruncated || this.ofStream.has(key);
  }

  /** Whether an entry of this key would be from before the copy. Such an entry counts as missing, and the copy replaces or deletes it. */
  isOutdated(key: Key): boolean {
    return this.upToDate?.has(key) === false;
  }

  streamed(key: Key): void {
    if (!this.isTruncated) this.ofStream.add(key);
  }

  renewed(key: Key): void {
    this.upToDate?.add(key);
  }

  /** The stream has emptied the topic, and gives every row that the table has from then on. */
  truncated(): void {
    this.isTruncated = true;
    this.upToDate = null;
  }
}
