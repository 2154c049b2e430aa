// The last operand of a command, if it takes any number of words. For the main thread.
#pragma once

#include <functional>
#include <string>
#include <utility>

#include <CLI/CLI.hpp>

namespace cairn::server {

// CLI11 would split a word of the list that is in brackets, so sort_arguments() puts this before
// each.
inline constexpr char operand_list_mark = ':';

// `take` gets the words one by one, as the user wrote them.
inline CLI::Option& add_operand_list(CLI::App& app, const std::string& name,
                                     std::function<void(std::string)> take,
                                     const std::string& help) {
    CLI::callback_t read = [take = std::move(take)](const CLI::results_t& marked) {
        for (const std::string& word : marked) {
            take(word.substr(1));
        }
        return true;
    };
    return *app.add_option(name, std::move(read), help)
                ->type_name("")
                ->allow_extra_args()
                ->expected(1, CLI::detail::expected_max_vector_size);
}

}  // namespace cairn::server
