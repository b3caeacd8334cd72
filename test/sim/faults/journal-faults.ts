import { randomBelow, randomChance } from '#kernel';
import { Faults } from './faults.js';

const PAGE_BYTES = 4096;
const ZERO_SECTOR = Buffer.alloc(512);

/** A node's journal is switched off and on, is damaged or goes missing. */
export class JournalFaults extends Faults {
  /** Restarts a node after a power failure, with the other setting of `--journal`. */
  journalSwitch(): void {
    const machine = this.machine();
    if (machine === null) return;
    machine.hasJournal = !machine.hasJournal;
    this.note(`node ${machine.id} loses power, and its journal is switched ${machine.hasJournal ? 'on' : 'off'}`);
    machine.crash();
    this.restartLater(machine, this.between(50, 2000));
  }

  /** Cuts the victim's power, and damages the journal that its next start needs. */
  journalDamage(): void {
    const { victim, rng } = this;
    const { disk } = victim;
    if (!this.mayDamageVictim() || disk.files('.journal').length === 0) return;
    this.note(`node ${victim.id} loses power`);
    victim.crash();
    this.restartLater(victim, this.between(50, 1000));
    const files = disk.files('.journal');
    if (files.length === 0) return;
    victim.hasBadDisk = true;
    const path = this.any(files);
    if (randomChance(rng, 0.75)) return this.damageFile(path);
    for (const lost of randomChance(rng, 0.5) ? files : [path]) {
      this.note(`node ${victim.id} loses ${lost}`);
      disk.lose(lost);
    }
  }

  private damageFile(path: string): void {
    const { victim, rng } = this;
    const { disk } = victim;
    const bytes = disk.contents(path);
    const lastHeader = bytes.lastIndexOf('TLJN');
    if (lastHeader <= 0) return;
    // No protocol survives a disk that takes back its last sync, so whole pages are lost only before the last two writes.
    let safeEnd = lastHeader;
    for (let headers = 0; headers < 3 && safeEnd > 0; headers++) safeEnd = bytes.lastIndexOf('TLJN', safeEnd - 1);
    const pages = Math.floor(Math.max(0, safeEnd) / PAGE_BYTES);
    const kind = pages === 0 ? 'flip' : this.any(['flip', 'stale', 'misdirected']);
    if (kind === 'flip') {
      const position = randomChance(rng, 0.5) ? lastHeader - 1 : randomBelow(rng, lastHeader);
      // If the records of the last write have a sector of zeros, nothing tells its damage from a torn write.
      const lastWrite = bytes.lastIndexOf('TLJN', lastHeader - 1);
      if (position >= lastWrite && bytes.subarray(lastWrite, lastHeader).includes(ZERO_SECTOR)) return;
      this.note(`a bit flips at ${position} of ${path} on node ${victim.id}`);
      return disk.flipBit(path, position, randomBelow(rng, 8));
    }
    const position = randomBelow(rng, pages) * PAGE_BYTES;
    this.note(`the page at ${position} of ${path} on node ${victim.id} is ${kind}`);
    if (kind === 'stale') return disk.zero(path, position, PAGE_BYTES);
    const from = this.any([...disk.files('.journal'), ...disk.files('.log')]);
    disk.misdirect({ path: from, position: 0 }, { path, position }, PAGE_BYTES);
  }
}
