import { STATUS } from './grpc.js';
import { type Content, decode, encode, type Field, type Message, numberOf } from './protobuf.js';
import type { Service } from './schema.js';
import type { Method } from './server.js';

/* Server reflection, which describes the services and their messages to tools such as polyglot and grpcurl. */

const EXTENSION_REQUEST: Message = {
  name: 'grpc.reflection.v1alpha.ExtensionRequest',
  fields: { containing_type: { number: 1, type: 'string' }, extension_number: { number: 2, type: 'int32' } },
};
const REQUEST: Message = {
  name: 'grpc.reflection.v1alpha.ServerReflectionRequest',
  fields: {
    host: { number: 1, type: 'string' },
    file_by_filename: { number: 3, type: 'string', oneof: 'message_request' },
    file_containing_symbol: { number: 4, type: 'string', oneof: 'message_request' },
    file_containing_extension: { number: 5, type: EXTENSION_REQUEST, oneof: 'message_request' },
    all_extension_numbers_of_type: { number: 6, type: 'string', oneof: 'message_request' },
    list_services: { number: 7, type: 'string', oneof: 'message_request' },
  },
};
const FILE_RESPONSE: Message = {
  name: 'grpc.reflection.v1alpha.FileDescriptorResponse',
  fields: { file_descriptor_proto: { number: 1, type: 'bytes', isRepeated: true } },
};
const EXTENSIONS_RESPONSE: Message = {
  name: 'grpc.reflection.v1alpha.ExtensionNumberResponse',
  fields: {
    base_type_name: { number: 1, type: 'string' },
    extension_number: { number: 2, type: 'int32', isRepeated: true },
  },
};
const SERVICE_RESPONSE: Message = {
  name: 'grpc.reflection.v1alpha.ServiceResponse',
  fields: { name: { number: 1, type: 'string' } },
};
const LIST_RESPONSE: Message = {
  name: 'grpc.reflection.v1alpha.ListServiceResponse',
  fields: { service: { number: 1, type: SERVICE_RESPONSE, isRepeated: true } },
};
const ERROR_RESPONSE: Message = {
  name: 'grpc.reflection.v1alpha.ErrorResponse',
  fields: { error_code: { number: 1, type: 'int32' }, error_message: { number: 2, type: 'string' } },
};
const RESPONSE: Message = {
  name: 'grpc.reflection.v1alpha.ServerReflectionResponse',
  fields: {
    valid_host: { number: 1, type: 'string' },
    original_request: { number: 2, type: REQUEST },
    file_descriptor_response: { number: 4, type: FILE_RESPONSE, oneof: 'message_response' },
    all_extension_numbers_response: { number: 5, type: EXTENSIONS_RESPONSE, oneof: 'message_response' },
    list_services_response: { number: 6, type: LIST_RESPONSE, oneof: 'message_response' },
    error_response: { number: 7, type: ERROR_RESPONSE, oneof: 'message_response' },
  },
};

const REFLECTION: Service = {
  name: 'grpc.reflection.v1alpha.ServerReflection',
  file: 'grpc/reflection/v1alpha/reflection.proto',
  others: [EXTENSION_REQUEST, FILE_RESPONSE, EXTENSIONS_RESPONSE, SERVICE_RESPONSE, LIST_RESPONSE, ERROR_RESPONSE],
  methods: [{ name: 'ServerReflectionInfo', request: REQUEST, response: RESPONSE, isStreaming: true }],
};

/** The subset of google.protobuf's descriptors that is needed here. */
const FIELD: Message = {
  name: 'FieldDescriptorProto',
  fields: {
    name: { number: 1, type: 'string' },
    number: { number: 3, type: 'int32' },
    label: { number: 4, type: 'int32' },
    type: { number: 5, type: 'int32' },
    type_name: { number: 6, type: 'string' },
    oneof_index: { number: 9, type: 'int32' },
  },
};
const ONEOF: Message = { name: 'OneofDescriptorProto', fields: { name: { number: 1, type: 'string' } } };
const MESSAGE: Message = {
  name: 'DescriptorProto',
  fields: {
    name: { number: 1, type: 'string' },
    field: { number: 2, type: FIELD, isRepeated: true },
    oneof_decl: { number: 8, type: ONEOF, isRepeated: true },
  },
};
const METHOD: Message = {
  name: 'MethodDescriptorProto',
  fields: {
    name: { number: 1, type: 'string' },
    input_type: { number: 2, type: 'string' },
    output_type: { number: 3, type: 'string' },
    client_streaming: { number: 5, type: 'bool' },
    server_streaming: { number: 6, type: 'bool' },
  },
};
const SERVICE: Message = {
  name: 'ServiceDescriptorProto',
  fields: { name: { number: 1, type: 'string' }, method: { number: 2, type: METHOD, isRepeated: true } },
};
const FILE: Message = {
  name: 'FileDescriptorProto',
  fields: {
    name: { number: 1, type: 'string' },
    package: { number: 2, type: 'string' },
    message_type: { number: 4, type: MESSAGE, isRepeated: true },
    service: { number: 6, type: SERVICE, isRepeated: true },
    syntax: { number: 12, type: 'string' },
  },
};

const OPTIONAL = 1;
const REPEATED = 3;

/** Returns the reflection methods by path. Some tools try `v1` first; others only support `v1alpha`. */
export function reflectionOf(services: readonly Service[]): ReadonlyMap<string, Method> {
  const all = [...services, REFLECTION];
  const answer: Method = async (message) => {
    const request = decode(REQUEST, message);
    return encode(RESPONSE, { valid_host: request['host'], original_request: request, ...answerTo(request, all) });
  };
  return new Map(['v1', 'v1alpha'].map((v) => [`/grpc.reflection.${v}.ServerReflection/ServerReflectionInfo`, answer]));
}

function answerTo(request: Content, services: readonly Service[]): Content {
  const { file_by_filename: file, file_containing_symbol: symbol, list_services: list } = request;
  if (list !== undefined) return { list_services_response: { service: services.map(({ name }) => ({ name })) } };
  const found = services.find((service) => service.file === file || namesOf(service).includes(`${symbol}`));
  if (found !== undefined) return { file_descriptor_response: { file_descriptor_proto: [describeFile(found)] } };
  return { error_response: { error_code: STATUS.notFound, error_message: 'this server does not know it' } };
}

function messagesOf({ methods, others }: Service): readonly Message[] {
  return [...methods.flatMap(({ request, response }) => [request, response]), ...others];
}

function namesOf(service: Service): readonly string[] {
  const methods = service.methods.map(({ name }) => `${service.name}.${name}`);
  return [service.name, ...methods, ...messagesOf(service).map(({ name }) => name)];
}

function describeFile(service: Service): Buffer {
  return encode(FILE, {
    name: service.file,
    package: service.name.replace(/\.\w+$/, ''),
    message_type: messagesOf(service).map(describeMessage),
    service: {
      name: lastName(service.name),
      method: service.methods.map(({ name, request, response, isStreaming = false }) => ({
        name,
        input_type: `.${request.name}`,
        output_type: `.${response.name}`,
        client_streaming: isStreaming,
        server_streaming: isStreaming,
      })),
    },
    syntax: 'proto3',
  });
}

function describeMessage({ name, fields }: Message): Content {
  const oneofs = [...new Set(Object.values(fields).flatMap(({ oneof }) => oneof ?? []))];
  const describe = (field: Field): Content => ({
    number: field.number,
    label: field.isRepeated ? REPEATED : OPTIONAL,
    type: numberOf(field),
    type_name: typeof field.type === 'string' ? undefined : `.${field.type.name}`,
    oneof_index: field.oneof === undefined ? undefined : oneofs.indexOf(field.oneof),
  });
  return {
    name: lastName(name),
    field: Object.entries(fields).map(([name, field]) => ({ name, ...describe(field) })),
    oneof_decl: oneofs.map((name) => ({ name })),
  };
}

function lastName(name: string): string {
  return name.slice(name.lastIndexOf('.') + 1);
}
