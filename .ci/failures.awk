# Prints why a step has failed, from its log, in about `bytes` bytes: each failed test with the first lines of its panic,
# or else the last lines of the log.

function shortened(line, limit) {
    return length(line) > limit ? substr(line, 1, limit) " ..." : line
}

function print_tests(limit,    share, number, text) {
    share = int(limit / tests)
    for (number = 1; number <= tests && limit > 0; number++) {
        text = "failed: " names[number]
        if (number in panics && share > length(text) + 80) text = shortened(text panics[number], share - 5)
        print text
        limit -= length(text) + 1
    }
    if (number <= tests) print "and " (tests - number + 1) " more"
}

function print_end(limit,    first) {
    first = NR
    while (first > 1 && NR - first < 30 && (limit -= length(lines[first - 1]) + 1) > 0) first--
    for (; first <= NR; first++) print lines[first]
}

{ lines[NR] = shortened($0, 400) }

# A test's own lines come first, then its panic, a backtrace, and the last lines of its processes.
/^---- .* stdout ----$/ {
    names[++tests] = substr($0, 6, length($0) - 17)
    place = "before the panic"
}
/^(failures:|test result:)/ { place = "" }
place != "" && /panicked at |^Error: / { place = "panic" }
place == "panic" && /^stack backtrace:/ { place = "backtrace" }
place == "backtrace" && /^note: / { place = "panic" }
place == "panic" && NF && !/RUST_BACKTRACE/ && length(panics[tests]) < bytes {
    panics[tests] = panics[tests] "\n  " shortened($0, 1000)
}

# A test program that crashes names no test, and the output of later programs follows it.
/has overflowed its stack|process didn't exit successfully/ { names[++tests] = lines[NR] }

END {
    if (tests) print_tests(bytes)
    else print_end(bytes)
}
