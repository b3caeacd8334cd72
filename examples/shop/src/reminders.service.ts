import { Injectable } from '@nestjs/common';
import type { ConsumedRecord, RecordOf } from 'tideline';
import { OnRecord } from 'tideline/nest';
import { abandonedCarts, reminders } from './views.js';

@Injectable()
export class RemindersService {
  /** The transaction also stores the group's position, so a record that is delivered again has no effect. */
  @OnRecord(abandonedCarts, { group: 'reminders' })
  async remind({ key, value }: RecordOf<typeof abandonedCarts>, { transaction }: ConsumedRecord): Promise<void> {
    if (value) await transaction(reminders, { commands: [{ key, type: 'reminder', value }] });
  }
}
