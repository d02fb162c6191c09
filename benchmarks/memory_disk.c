/* A disk in memory whose flushes take a given time: memory_disk MOUNT_POINT BYTES DELAY_FILE
 *
 * It mounts a single file with FUSE, for a loop device. DELAY_FILE has the microseconds of a flush,
 * and may change at any time. Unlike bbs/slow_disk.c, this also delays the kernel's own flushes. */
#define FUSE_USE_VERSION 31
#include <fcntl.h>
#include <fuse.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>

static char *data;
static off_t size;
static int delay_file;

static int on_getattr(const char *path, struct stat *status, struct fuse_file_info *file) {
    *status = (struct stat){.st_mode = S_IFREG | 0600, .st_nlink = 1, .st_size = size};
    return 0;
}

static int on_open(const char *path, struct fuse_file_info *file) {
    file->direct_io = 1;
    return 0;
}

static size_t within(off_t offset, size_t count) {
    return offset >= size ? 0 : offset + (off_t)count > size ? size - offset : count;
}

static int on_read(const char *path, char *to, size_t count, off_t at, struct fuse_file_info *file) {
    memcpy(to, data + at, within(at, count));
    return within(at, count);
}

static int on_write(const char *path, const char *from, size_t count, off_t at,
                    struct fuse_file_info *file) {
    memcpy(data + at, from, within(at, count));
    return within(at, count);
}

static int on_fsync(const char *path, int only_data, struct fuse_file_info *file) {
    char text[16] = "";
    if (pread(delay_file, text, sizeof text - 1, 0) > 0 && atoi(text) > 0) usleep(atoi(text));
    return 0;
}

int main(int count, char **arguments) {
    if (count != 4) return 2;
    size = atoll(arguments[2]);
    data = mmap(0, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    delay_file = open(arguments[3], O_RDONLY);
    if (data == MAP_FAILED || delay_file < 0) return 1;
    prctl(PR_SET_TIMERSLACK, 1);
    struct fuse_operations operations = {
        .getattr = on_getattr, .open = on_open, .read = on_read, .write = on_write, .fsync = on_fsync};
    char *options[] = {arguments[0], "-f", "-omax_idle_threads=10", arguments[1], 0};
    return fuse_main(4, options, &operations, 0);
}
