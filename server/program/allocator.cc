#include "server/program/allocator.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstddef>
#include <cstdlib>
#include <optional>
#include <string>

#include <malloc.h>
#include <pthread.h>
#include <sys/prctl.h>
#include <sys/resource.h>

// Options for jemalloc: a background thread returns unused memory to the system within a second.
// That includes large buffers, which would otherwise be returned at once and not be reused.
// Requests begin and end in batches, and a thread's cache keeps the coroutine frames of one. Two
// frames of a request can have the same size class.
#define CAIRN_MALLOC_OPTIONS                                                                    \
    "background_thread:true,max_background_threads:1,dirty_decay_ms:1000,oversize_threshold:0," \
    "tcache_nslots_small_min:160"
extern "C" {
const char* malloc_conf = CAIRN_MALLOC_OPTIONS;
}

// These are null without jemalloc. A weak reference takes nothing from an archive, so meson.build
// names the first to the linker.
extern "C" {
[[gnu::weak]] int mallctl(const char* name, void* old_value, std::size_t* old_bytes,
                          void* new_value, std::size_t new_bytes);
[[gnu::weak]] int mallctlnametomib(const char* name, std::size_t* mib, std::size_t* length);
[[gnu::weak]] int mallctlbymib(const std::size_t* mib, std::size_t length, void* old_value,
                               std::size_t* old_bytes, void* new_value, std::size_t new_bytes);
}

namespace cairn::server {
namespace {

// ulimit -v and -d also count what is only reserved: stacks, and the address space that each of
// jemalloc's arenas keeps for itself.
void fit_address_space(int /*argc*/, char** /*argv*/, char** /*environment*/) {
    constexpr std::size_t stack_bytes = std::size_t{1} << 20U;
    if (!is_address_space_scarce()) {
        return;
    }
    malloc_conf = CAIRN_MALLOC_OPTIONS ",narenas:1,retain:false";
    pthread_attr_t attributes;
    if (::pthread_attr_init(&attributes) == 0) {
        // If this fails, threads get larger stacks than they need.
        ::pthread_attr_setstacksize(&attributes, stack_bytes);
        ::pthread_setattr_default_np(&attributes);
        ::pthread_attr_destroy(&attributes);
    }
}

// jemalloc reads its options when a library first allocates, which is before main().
[[gnu::used, gnu::section(".preinit_array")]] constexpr auto before_libraries = &fit_address_space;

// Starts jemalloc before the constructors of globals. Otherwise the first allocation can be one of
// atexit(), which jemalloc calls again for MALLOC_CONF=stats_print:true, and deadlocks.
[[gnu::constructor(101)]] void start_allocator() {
    void* volatile first = std::malloc(1);
    std::free(first);
}

// Reads an option or a statistic of jemalloc. Returns false if there is none of that name.
template <class Value>
bool read_setting(const char* name, Value& value) {
    std::size_t size = sizeof value;
    return has_jemalloc() && mallctl(name, &value, &size, nullptr, 0) == 0;
}

}  // namespace

bool has_jemalloc() {
    return mallctl != nullptr;
}

bool is_address_space_scarce() {
    constexpr rlim_t ample_bytes = rlim_t{8} << 30U;
    const auto is_scarce = [](int resource) {
        rlimit limit{};
        return ::getrlimit(resource, &limit) == 0 && limit.rlim_cur < ample_bytes;
    };
    return is_scarce(RLIMIT_AS) || is_scarce(RLIMIT_DATA);
}

void refuse_huge_pages() {
    // One byte in use would keep a huge page in memory: 2 MiB, or 512 MiB on some arm64 kernels.
    // Only emulators and sandboxes refuse this call, and a node runs there all the same.
    ::prctl(PR_SET_THP_DISABLE, 1UL, 0UL, 0UL, 0UL);
}

bool keep_freed_pages(bool keeps) {
    ssize_t decay_ms = 0;
    unsigned arenas = 0;
    if (!read_setting("arenas.narenas", arenas) ||
        (keeps && !read_setting("opt.dirty_decay_ms", decay_ms))) {
        return false;
    }
    const auto set = [&decay_ms](const std::string& name) {
        return mallctl(name.c_str(), nullptr, nullptr, &decay_ms, sizeof decay_ms);
    };
    bool is_set = set("arenas.dirty_decay_ms") == 0;  // for arenas that begin later
    for (unsigned arena = 0; arena < arenas; ++arena) {
        const int error = set("arena." + std::to_string(arena) + ".dirty_decay_ms");
        is_set = is_set && (error == 0 || error == EFAULT);  // EFAULT: no thread has used it
    }
    return is_set;
}

// If one of these two fails, the memory only stays in use for longer.
void share_main_arena() {
    unsigned arena = 0;
    if (has_jemalloc()) {
        mallctl("thread.arena", nullptr, nullptr, &arena, sizeof arena);
    }
}

void purge_heap() {
    if (has_jemalloc()) {
        mallctl("arena.4096.purge", nullptr, nullptr, nullptr, 0);  // 4096: MALLCTL_ARENAS_ALL
    }
}

std::uint64_t heap_holes_bytes() {
    std::uint64_t epoch = 0;  // writing it updates the statistics
    std::size_t active = 0;
    std::size_t allocated = 0;
    const bool is_known =
        has_jemalloc() && mallctl("epoch", nullptr, nullptr, &epoch, sizeof epoch) == 0 &&
        read_setting("stats.active", active) && read_setting("stats.allocated", allocated);
    return is_known ? active - std::min(active, allocated) : 0;
}

std::size_t slab_item_bytes_max() {
    unsigned bins = 0;
    std::size_t bytes = 0;
    const bool is_known =
        read_setting("arenas.nbins", bins) &&
        read_setting(("arenas.bin." + std::to_string(bins - 1) + ".size").c_str(), bytes);
    return is_known ? bytes : 0;
}

bool is_beside_hole(const void* allocation) {
    // jemalloc finds a number much faster than a name.
    using Mib = std::array<std::size_t, 3>;
    static const std::optional<Mib> query = []() -> std::optional<Mib> {
        Mib mib{};
        std::size_t length = mib.size();
        const char* const name = "experimental.utilization.batch_query";
        const bool is_known = has_jemalloc() && mallctlnametomib(name, mib.data(), &length) == 0;
        return is_known ? std::optional(mib) : std::nullopt;
    }();
    struct {
        std::size_t free_slots = 0;
        std::size_t slots = 0;
        std::size_t bytes = 0;
    } slab;
    std::size_t size = sizeof slab;
    return !query ||
           mallctlbymib(query->data(), query->size(), &slab, &size, static_cast<void*>(&allocation),
                        sizeof allocation) != 0 ||
           slab.free_slots > 0;
}

bool has_own_pages(const void* allocation) {
    static const std::size_t shared_bytes_max = slab_item_bytes_max();
    return ::malloc_usable_size(const_cast<void*>(allocation)) > shared_bytes_max;
}

bool use_thread_cache(bool is_used) {
    bool was_used = true;
    std::size_t size = sizeof was_used;
    if (has_jemalloc()) {
        mallctl("thread.tcache.enabled", &was_used, &size, &is_used, sizeof is_used);
    }
    return was_used;
}

}  // namespace cairn::server
