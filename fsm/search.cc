#include "fsm/search.h"

#include <algorithm>
#include <cstring>
#include <iterator>

namespace cairn::fsm {

namespace {

constexpr char lower(char c) {
    return c >= 'A' && c <= 'Z' ? static_cast<char>(c + ('a' - 'A')) : c;
}

// In linear time, whatever the text: std::string::find() isn't.
bool contains(std::string_view text, std::string_view word) {
    return ::memmem(text.data(), text.size(), word.data(), word.size()) != nullptr;
}

std::vector<std::string> split(std::string_view words) {
    std::vector<std::string> all;
    while (!words.empty()) {
        const std::string_view word = words.substr(0, words.find(' '));
        if (!word.empty()) {
            std::ranges::transform(word, std::back_inserter(all.emplace_back()), lower);
        }
        words.remove_prefix(std::min(words.size(), word.size() + 1));
    }
    return all;
}

}  // namespace

std::vector<ListItem> search(const StateMachine& machine, std::string_view words,
                             std::string_view prefix, std::string_view after, std::size_t limit,
                             std::string& next, std::size_t& looked_at) {
    const std::vector<std::string> wanted = split(words);
    std::vector<ListItem> items;
    std::string_view last;
    std::string text;
    std::size_t names = 0;
    std::size_t bytes = 0;
    bool has_more = false;
    machine.for_each_stored(prefix, after, [&](const Stored& stored) {
        const std::string_view name = stored.name();
        if (items.size() == limit || names == search_names_max || bytes >= search_bytes_max) {
            has_more = true;
            return false;
        }
        last = name;
        ++names;
        // No word has a space in it, so none is found across the two.
        text.assign(name).append(" ").append((*stored.bytes()).substr(0, searched_part_bytes));
        std::ranges::transform(text, text.begin(), lower);
        bytes += text.size();
        const bool matches = std::ranges::all_of(wanted, [&](const std::string& word) {
            bytes += text.size();
            return contains(text, word);
        });
        if (matches && !machine.is_overdue(stored)) {
            items.push_back({std::string(name), stored.value()});
        }
        return true;
    });
    next = has_more ? last : std::string_view();
    looked_at += names + bytes / 128;
    return items;
}

}  // namespace cairn::fsm
