// Replaces the two functions that would keep a release from running with glibc 2.34, as in RHEL 9.
// The C++ runtime calls them if GCC was built for a newer glibc, which that of conda-forge was not.
// Only a program with its own copy of the runtime links this file.

#include <cstddef>
#include <cstdint>
#include <span>

#include <dlfcn.h>
#include <link.h>

#include "server/base/random_number.h"

// std::random_device, which Beast refers to, calls this function of glibc 2.36.
extern "C" std::uint32_t arc4random() noexcept {
    return static_cast<std::uint32_t>(cairn::server::random_number());
}

#if defined(DLFO_EH_SEGMENT_TYPE) && (defined(__x86_64__) || defined(__aarch64__))
// The unwinder of exceptions calls this function of glibc 2.35. Here, it uses only `dlfo_eh_frame`:
// the unwind table of the program or library that contains the address.
// NOLINTBEGIN(bugprone-reserved-identifier,performance-no-int-to-ptr)
extern "C" int _dl_find_object(void* address, dl_find_object* result) noexcept {
    struct Search {
        std::uintptr_t address;
        std::uintptr_t table;
    } search{.address = reinterpret_cast<std::uintptr_t>(address), .table = 0};
    const auto visit = [](dl_phdr_info* object, std::size_t /*size*/, void* data) {
        Search& own = *static_cast<Search*>(data);
        bool contains = false;
        own.table = 0;
        for (const ElfW(Phdr) & segment : std::span(object->dlpi_phdr, object->dlpi_phnum)) {
            const std::uintptr_t begin = object->dlpi_addr + segment.p_vaddr;
            if (segment.p_type == PT_LOAD && own.address - begin < segment.p_memsz) {
                contains = true;
            } else if (segment.p_type == DLFO_EH_SEGMENT_TYPE) {
                own.table = begin;
            }
        }
        return contains ? 1 : 0;
    };
    if (::dl_iterate_phdr(visit, &search) == 0) {
        return -1;
    }
    *result = {};
    result->dlfo_eh_frame = reinterpret_cast<void*>(search.table);
    return 0;
}
// NOLINTEND(bugprone-reserved-identifier,performance-no-int-to-ptr)
#endif
