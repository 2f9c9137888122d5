/*
 * Has one call to the system fail that would change a file under a folder: preloaded into a process that uses real files and LMDB. The process
 * says which through a file of numbers (faulty-calls.mjs has the other side): how many calls were counted, which one is to fail, with what
 * error (0: a write takes half of its bytes), how many after it fail too, and how many have failed.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

static struct { volatile int32_t counted, failing, error, more, failed; } *control;
static const char *folder;

#define REAL(name) static __typeof__(name) *real; if (!real) real = (__typeof__(name) *)dlsym(RTLD_NEXT, #name)

__attribute__((constructor)) static void begin(void) {
  folder = getenv("FAULTY_FOLDER");
  const char *path = getenv("FAULTY_CONTROL");
  int file = path ? open(path, O_RDWR) : -1;
  void *memory = file < 0 ? MAP_FAILED : mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  if (memory == MAP_FAILED || !folder) { fputs("faulty-calls: no folder or no control\n", stderr); _exit(99); }
  control = memory;
}

static int is_ours(const char *path) {
  return control && path && strncmp(path, folder, strlen(folder)) == 0;
}

/* True if this call is to fail; then errno says why. */
static int fails(const char *path) {
  if (!is_ours(path)) return 0;
  int32_t number = __sync_add_and_fetch(&control->counted, 1);
  if (control->failing == 0 || number < control->failing || number > control->failing + control->more) return 0;
  if (getenv("FAULTY_TRACE")) fprintf(stderr, "%d %s\n", number, path);
  __sync_add_and_fetch(&control->failed, 1);
  errno = control->error;
  return 1;
}

static int file_fails(int file) {
  char link[64], path[PATH_MAX];
  snprintf(link, sizeof link, "/proc/self/fd/%d", file);
  ssize_t length = readlink(link, path, sizeof path - 1);
  if (length < 0) return 0;
  path[length] = 0;
  return fails(path);
}

/*
 * LMDB's adapter uses memory that it has freed when it cannot open its files: Barista has tried them before, so here they open. It writes what it says of
 * a refused page beyond the end of a buffer: here pages are cut short, which a full disk does, too, and which takes the same way but for that.
 */
static int is_lmdb(void *caller) {
  Dl_info info;
  return dladdr(caller, &info) && info.dli_fname && strstr(info.dli_fname, "lmdb") != NULL;
}

static int is_page(int file) {
  char link[64], path[PATH_MAX];
  snprintf(link, sizeof link, "/proc/self/fd/%d", file);
  ssize_t length = readlink(link, path, sizeof path - 1);
  return length > 8 && strncmp(path + length - 8, "data.mdb", 8) == 0;
}

#define OPEN(name) \
  int name(const char *path, int flags, ...) { \
    REAL(name); \
    va_list list; va_start(list, flags); mode_t mode = va_arg(list, mode_t); va_end(list); \
    if (!is_lmdb(__builtin_return_address(0)) && fails(path)) return errno = errno ? errno : EIO, -1; \
    return real(path, flags, mode); \
  }
OPEN(open)
OPEN(open64)

/* One part of it, or half of its parts. */
static ssize_t write_half(int file, const struct iovec *parts, int count, off64_t at) {
  if (count > 1) return syscall(SYS_pwritev, file, parts, count / 2, at, 0);
  return syscall(SYS_pwrite64, file, parts->iov_base, parts->iov_len / 2, at);
}

static int begins_table(int file, void *caller) {
  struct stat stat;
  return is_lmdb(caller) && fstat(file, &stat) == 0 && stat.st_size == 0;
}

#define WRITE(name, parameters, arguments, half) \
  ssize_t name parameters { \
    REAL(name); \
    if (begins_table(file, __builtin_return_address(0)) || !file_fails(file)) return real arguments; \
    if (errno && !is_page(file)) return -1; \
    return half; \
  }
WRITE(write, (int file, const void *bytes, size_t length), (file, bytes, length), real(file, bytes, length / 2))
WRITE(pwrite, (int file, const void *bytes, size_t length, off_t at), (file, bytes, length, at), real(file, bytes, length / 2, at))
WRITE(pwrite64, (int file, const void *bytes, size_t length, off64_t at), (file, bytes, length, at), real(file, bytes, length / 2, at))
WRITE(writev, (int file, const struct iovec *parts, int count), (file, parts, count), syscall(SYS_write, file, parts->iov_base, parts->iov_len / 2))
WRITE(pwritev, (int file, const struct iovec *parts, int count, off_t at), (file, parts, count, at), write_half(file, parts, count, at))
WRITE(pwritev64, (int file, const struct iovec *parts, int count, off64_t at), (file, parts, count, at), write_half(file, parts, count, at))

#define OTHER(name, parameters, arguments, failing) \
  int name parameters { \
    REAL(name); \
    return failing ? (errno = errno ? errno : EIO, -1) : real arguments; \
  }
OTHER(fsync, (int file), (file), file_fails(file))
OTHER(fdatasync, (int file), (file), file_fails(file))
OTHER(ftruncate, (int file, off_t length), (file, length), !is_lmdb(__builtin_return_address(0)) && file_fails(file))
OTHER(ftruncate64, (int file, off64_t length), (file, length), !is_lmdb(__builtin_return_address(0)) && file_fails(file))
OTHER(rename, (const char *from, const char *to), (from, to), fails(to))
OTHER(link, (const char *from, const char *to), (from, to), fails(to))
OTHER(unlink, (const char *path), (path), fails(path))
OTHER(rmdir, (const char *path), (path), fails(path))
OTHER(mkdir, (const char *path, mode_t mode), (path, mode), fails(path))
