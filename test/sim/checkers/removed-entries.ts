import type { EntryRead } from '../../../apps/gateway/src/service/reads/read-path.js';
import { must } from '../violation.js';

/**
 * 29: in a view with an archive, an acknowledged entry that is neither overwritten nor deleted is either live or a removed entry.
 * A read that includes removed entries finds its value at any time, through any gateway, even while the archive fails.
 */
export class RemovedEntriesChecker {
  /** Reads that found a removed entry on its way to the archive, and in the archive. */
  waiting = 0;
  archived = 0;
  private readonly written = new Map<string, { readonly value: string; readonly at: number }>();

  /** Notes an acknowledged write. */
  wrote(key: string, value: string, at: number): void {
    this.written.set(key, { value, at });
  }

  /** The keys whose entries a fault has taken from an archive. No read has to find them until `ArchiveLossesChecker` says so. */
  readonly lost = new Set<string>();

  keys(): Iterable<string> {
    return this.written.keys();
  }

  /** Checks a read. `who` names the reader in the violation's message. */
  looked(
    key: string,
    { entry, removed = null }: Pick<EntryRead, 'entry' | 'removed'>,
    invokedAt: number,
    who: string,
  ): void {
    must(entry === null || removed === null, 29, () => `${who} finds key ${key} live and departed`);
    const written = this.written.get(key);
    if (written === undefined || written.at >= invokedAt) return;
    const found = entry ?? removed;
    if (found === null && this.lost.has(key)) return;
    must(
      found !== null,
      29,
      () => `${who} finds key ${key} nowhere at ${invokedAt.toFixed(3)} ms, written at ${written.at.toFixed(3)} ms`,
    );
    must(
      found!.value.toString('latin1') === written.value,
      29,
      () => `${who} finds key ${key} with what was not written under it`,
    );
    if (removed === null) return;
    if (removed.archivedAt === null) this.waiting++;
    else this.archived++;
  }
}
