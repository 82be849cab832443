/** What one program runs against. All names that the program creates begin with the scope. */
record Run(Vendor vendor, String address, String scope, Dice dice, Transcript log) {
}
