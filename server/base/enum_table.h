// Checks tables that an enum indexes, for enums that are too long for a switch in one function.
#pragma once

#include <cstddef>
#include <iterator>

namespace cairn::server {

// Whether the table has one row for each of `count` enumerators, and each row at the position of
// its `key`.
template <class Table, class Row, class Enum>
consteval bool is_indexed_by(const Table& table, Enum Row::* key, std::size_t count) {
    for (std::size_t i = 0; i < std::size(table); ++i) {
        if (static_cast<std::size_t>(table[i].*key) != i) {
            return false;
        }
    }
    return std::size(table) == count;
}

}  // namespace cairn::server
