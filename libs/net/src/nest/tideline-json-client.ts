import { ClientTCP, type ReadPacket, type WritePacket } from '@nestjs/microservices';

/** Nest's stock TCP client, which also notifies the server of an early unsubscribe, so that the stream's producer stops. */
export class TidelineJsonClient extends ClientTCP {
  protected override publish(partialPacket: ReadPacket, callback: (packet: WritePacket) => void): () => void {
    let over = false;
    const forget = super.publish(partialPacket, (packet) => {
      over ||= packet.isDisposed === true || Boolean(packet.err);
      callback(packet);
    });
    return () => {
      // Nest 10 returns nothing if it could not send the packet.
      forget?.();
      if (over) return;
      over = true;
      // Nest has put the id into the packet it was given.
      const { id } = partialPacket as ReadPacket & { id?: string };
      this.socket?.sendMessage({ id, isDisposed: true });
    };
  }
}
