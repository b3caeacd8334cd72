import { Module } from '@nestjs/common';
import { TidelineModule } from 'tideline/nest';
import { AppController } from './app.controller.js';
import { CartsService } from './carts.service.js';
import { OrdersService } from './orders.service.js';

const useFactory = () => ({ addresses: [process.env.TIDELINE_ADDRESS ?? '127.0.0.1:7401'], timeoutMs: 10_000 });

@Module({
  imports: [TidelineModule.forRootAsync({ useFactory })],
  controllers: [AppController],
  providers: [CartsService, OrdersService],
})
export class AppModule {}
