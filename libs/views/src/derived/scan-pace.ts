/**
 * Divides the work of one view's build between its scans and the changes that arrive meanwhile. After a run of changes, the scans take as
 * many rows before the next run.
 *
 * If runs and pages simply took turns, writers that are faster than the build would make each run larger than the one before. In the end
 * the build would apply the whole table again for each page. A change that waits costs little, since later changes of its key replace it.
 */
export class ScanPace {
  private scans = 0;
  /** The rows that the scans may take before the next run. */
  private leadRows = 0;

  get allowsRun(): boolean {
    return this.leadRows === 0;
  }

  beginScan(): void {
    this.scans++;
  }

  endScan(): void {
    if (--this.scans === 0) this.leadRows = 0;
  }

  notePage(rows: number): void {
    this.leadRows = Math.max(0, this.leadRows - rows);
  }

  noteRun(keys: number): void {
    if (this.scans > 0) this.leadRows += keys;
  }
}
