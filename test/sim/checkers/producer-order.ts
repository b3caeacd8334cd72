import {
  batchIsControl,
  batchSessionHigh,
  batchSessionLow,
  followsProducer,
  isProducer,
  producerPlace,
  batchIsForwarded,
  type ProducerPosition,
} from '#wire';
import type { Checker, GroupRecord } from '../observer.js';
import type { ShadowEntry } from '../shadow-log.js';
import { must } from '../violation.js';

/** 37: the records of a producer that numbers them stand in the log in that order, and none is missing within an epoch. */
export class ProducerOrderChecker implements Checker {
  private readonly places = new Map<string, ProducerPosition>();

  committed = (record: GroupRecord, entry: ShadowEntry): void => {
    const bytes = Buffer.from(entry.bytes!);
    if ((batchIsControl(bytes) && !batchIsForwarded(bytes)) || !isProducer(batchSessionHigh(bytes))) return;
    const producer = `${record.id}/${batchSessionLow(bytes)}`;
    const place = this.places.get(producer);
    const next = producerPlace(bytes);
    must(
      place === undefined || followsProducer(bytes, place),
      37,
      () => `producer ${producer} came to ${JSON.stringify(next)} after ${JSON.stringify(place)}`,
    );
    this.places.set(producer, next);
  };
}
