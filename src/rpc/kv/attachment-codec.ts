import type * as messages from '../../kv/core/messages/attachment.js';
import { bool, type Codec, list, nullable, optional, recordOf, required } from '../codec.js';
import { bytesMax, count, hexName, key, origin, value } from '../schema.js';

type OnWire<Request extends messages.ContentRequest> = Omit<Request, 'caller'>;

const attachmentName = recordOf<messages.AttachmentName>('AttachmentName', {
  key: required(1, key),
  hash: required(2, hexName),
  size: required(3, count),
});

const content = recordOf<Omit<messages.AttachmentName, 'key'>>('AttachmentContent', {
  hash: required(1, hexName),
  size: required(2, count),
});

export const writeAttachmentRequest: Codec<OnWire<messages.WriteAttachmentRequest>> = recordOf(
  'WriteAttachmentRequest',
  {
    key: required(1, key),
    upload: nullable(2, hexName),
    content: nullable(3, content),
    offset: required(4, count),
    bytes: required(5, value),
    from: optional(6, origin, 'sender'),
  },
);

export const writeAttachmentReply: Codec<messages.WriteAttachmentReply> = recordOf('WriteAttachmentReply', {
  received: required(1, count),
  bytesMax: optional(2, bytesMax),
});

export const readAttachmentRequest: Codec<OnWire<messages.ReadAttachmentRequest>> = recordOf('ReadAttachmentRequest', {
  name: required(1, attachmentName),
  offset: required(2, count),
  bytesMax: required(3, bytesMax),
  replicates: required(4, bool),
  from: optional(5, origin, 'sender'),
});

export const readAttachmentReply: Codec<messages.ReadAttachmentReply> = recordOf('ReadAttachmentReply', {
  bytes: nullable(1, value),
  received: required(2, count),
});

export const missingAttachmentsRequest: Codec<OnWire<messages.MissingAttachmentsRequest>> = recordOf(
  'MissingAttachmentsRequest',
  { skip: required(1, count), from: optional(2, origin, 'sender') },
);

export const missingAttachmentsReply: Codec<messages.MissingAttachmentsReply> = recordOf('MissingAttachmentsReply', {
  missing: required(1, list(attachmentName)),
});

export const checkAttachmentsRequest: Codec<messages.CheckAttachmentsRequest> = recordOf('CheckAttachmentsRequest', {
  after: nullable(1, key),
});

export const checkAttachmentsReply: Codec<messages.CheckAttachmentsReply> = recordOf('CheckAttachmentsReply', {
  intact: required(1, count),
  missing: required(2, list(attachmentName)),
  upTo: nullable(3, key),
});
