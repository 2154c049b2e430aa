#include "server/base/nearest_word.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include <boost/algorithm/string/case_conv.hpp>

namespace cairn::server {
namespace {

std::string letters_of(std::string_view word) {
    std::string letters = boost::to_lower_copy(std::string(word));
    std::erase_if(letters, [](char letter) { return letter == '-' || letter == '_'; });
    return letters;
}

// The number of letters to insert, remove or replace.
std::size_t edit_distance(std::string_view a, std::string_view b) {
    std::vector<std::size_t> row(b.size() + 1);
    std::iota(row.begin(), row.end(), std::size_t{0});
    for (std::size_t i = 0; i < a.size(); ++i) {
        std::size_t diagonal = std::exchange(row[0], i + 1);
        for (std::size_t j = 0; j < b.size(); ++j) {
            const std::size_t replaced = diagonal + (a[i] == b[j] ? 0 : 1);
            diagonal = row[j + 1];
            row[j + 1] = std::min({replaced, diagonal + 1, row[j] + 1});
        }
    }
    return row.back();
}

}  // namespace

std::string nearest_word(std::string_view typed, const std::vector<std::string>& words,
                         std::size_t edits_max) {
    const std::string letters = letters_of(typed);
    std::string best;
    std::size_t limit = edits_max + 1;
    for (const std::string& word : words) {
        const std::size_t edits = edit_distance(letters, letters_of(word));
        if (edits < std::min(limit, word.size())) {
            best = word;
            limit = edits;
        }
    }
    return best;
}

}  // namespace cairn::server
