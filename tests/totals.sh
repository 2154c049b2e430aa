# shellcheck shell=bash
# Adds up the lines "N passed, N failed" or "N passed, N failed, N skipped", for tests/run and .ci/run.
passed=0 failed=0 skipped=0

# Returns 1 if the argument is another line.
add_totals() {
    [[ $1 =~ ^([0-9]+)\ passed,\ ([0-9]+)\ failed(,\ ([0-9]+)\ skipped)?$ ]] || return 1
    passed=$((passed + BASH_REMATCH[1]))
    failed=$((failed + BASH_REMATCH[2]))
    skipped=$((skipped + ${BASH_REMATCH[4]:-0}))
}

# Copies standard input without the lines that it adds.
read_totals() {
    local line
    while IFS= read -r line; do
        add_totals "$line" || printf '%s\n' "$line"
    done
}

# Returns 0 if at least one test passed and none failed.
print_totals() {
    if [ "$skipped" -gt 0 ]; then
        echo "$passed passed, $failed failed, $skipped skipped"
    else
        echo "$passed passed, $failed failed"
    fi
    [ "$failed" -eq 0 ] && [ "$passed" -gt 0 ]
}
